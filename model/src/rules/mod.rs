//! Pure: rules that judge a service or a task by the state of the cluster.

pub mod bind_sources;
pub mod databases;
pub mod egress_source;
pub mod failover;
mod feature_gate;
pub mod fixed_address;
pub mod job_runs;
pub mod local_volumes;
pub mod node_encryption;
pub mod private_ports;
pub mod scale_up;
pub mod service_images;
pub mod service_labels;
pub mod service_versions;
pub mod service_volumes;
pub mod shared_writers;
pub mod stop_delay;
pub mod task_counts;
pub mod task_history;
pub mod unnamed_data;
pub mod up_to_date;
pub mod update_rules;
pub mod volume_consent;
pub mod volume_prune;
pub mod volume_users;
pub mod volume_warnings;
pub mod warnings;
