//! Results of `make bench`: their statistics, the data file, and the page and chart that are made from it.

mod chart;
pub mod data;
pub mod figures;
mod interval;
pub mod page;
pub mod row;
mod sections;
