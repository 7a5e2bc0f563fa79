//! Pure: the meaning of invalid labels, and what follows from several options of a service together.
//!
//! Managers refuse an invalid label, but stored objects may have one. It counts as absent, unless that
//! would open access or run a job: then it counts as the strictest value.

use std::net::IpAddr;

use super::bandwidth::{Direction, Rate};
use super::container::Gpus;
use super::label::Labels;
use super::parsed::{LabelReport, Options, ParsedLabels};
use super::place::Place;
use super::policy::{Isolation, Mode, is_any};
use super::port_addresses;
use super::schedule::Schedule;
use super::table::*;
use super::value::NOBODY;
use crate::clock::Timestamp;
use crate::gpu::GPU_DEVICE;
use crate::labels::egress_source::EgressSource;

pub type ServiceLabels = ParsedLabels<ServiceOptions>;
pub type NetworkLabels = ParsedLabels<NetworkOptions>;
pub type SwarmLabels = ParsedLabels<SwarmOptions>;
/// Labels of a secret or a config.
pub type FileLabels = ParsedLabels<FileOptions>;

impl Options for ServiceOptions {
    fn read(labels: &Labels, report: &mut LabelReport) -> Self {
        let mut it = Self::read_valid(labels, report);
        for prefix in [PUBLISH_PREFIX, POLICY_PREFIX, EGRESS_PREFIX] {
            report.faults.extend(Place::Service.wrong_names(labels, prefix));
        }
        report.faults.extend(port_addresses::malformed(&it.port_addresses));
        let has = |name| labels.contains_key(name);
        it.allow =
            has(ALLOW.name).then(|| it.allow.unwrap_or_default()).filter(|list| !is_any(list));
        it.egress =
            has(EGRESS.name).then(|| it.egress.unwrap_or_default()).filter(|list| !is_any(list));
        it.mode = has(MODE.name).then(|| it.mode.unwrap_or(Mode::Enforce));
        it.egress_mode = has(EGRESS_MODE.name).then(|| it.egress_mode.unwrap_or(Mode::Enforce));
        if has(EGRESS_SOURCE.name) {
            it.egress_source.get_or_insert_with(EgressSource::unavailable);
        }
        if report.is_invalid(PUBLISH_PREFIX) {
            (it.publish_allow, it.floating) = (Some(vec![NOBODY]), None);
        }
        if OF_CONTAINER.iter().any(|name| report.is_invalid(name)) {
            (it.api, it.devices, it.gpus, it.privileged, it.shm_size) = Default::default();
        }
        if report.is_invalid(SCHEDULE.name) {
            it.schedule = has(SCHEDULE.name).then_some(Schedule::Never);
        }
        it
    }
}

impl Options for NetworkOptions {
    fn read(labels: &Labels, report: &mut LabelReport) -> Self {
        let it = Self::read_valid(labels, report);
        let strictest = report.is_invalid(ISOLATE.name).then_some(Isolation::Services);
        report.faults.extend(Place::Network.wrong_names(labels, POLICY_PREFIX));
        Self { isolate: it.isolate.or(strictest), ..it }
    }
}

impl Options for SwarmOptions {
    fn read(labels: &Labels, report: &mut LabelReport) -> Self {
        Self::read_valid(labels, report)
    }
}

impl Options for FileOptions {
    fn read(labels: &Labels, report: &mut LabelReport) -> Self {
        Self::read_valid(labels, report)
    }
}

impl ServiceLabels {
    /// Returns the names of the policy labels whose value restricts nothing. The options do not have these.
    pub fn lifted_policies(&self) -> Vec<&'static str> {
        let options = self.options();
        let lists = [(ALLOW.name, &options.allow), (EGRESS.name, &options.egress)];
        let lifted =
            lists.into_iter().filter(|(name, list)| list.is_none() && self.contains_key(*name));
        lifted.map(|(name, _)| name).collect()
    }
}

impl ServiceOptions {
    /// True if the network policy of the service can deny a packet.
    pub fn restricts(&self) -> bool {
        self.allow.is_some() || self.egress.is_some()
    }

    /// Returns the limit of each direction that has one.
    pub fn bandwidth_limits(&self) -> impl Iterator<Item = (Direction, Rate)> + use<> {
        let send = self.bandwidth_send.map(|rate| (Direction::Send, rate));
        let receive = self.bandwidth_receive.map(|rate| (Direction::Receive, rate));
        send.into_iter().chain(receive)
    }

    pub fn limits_bandwidth(&self) -> bool {
        self.bandwidth_limits().next().is_some()
    }

    /// True if an option works only on swarmnet's interfaces, and so keeps the tasks off the engine's bridge.
    pub fn needs_own_interfaces(&self) -> bool {
        self.limits_bandwidth() || self.egress_source.is_some()
    }

    /// Returns the mode of the egress policy, if there is one.
    pub fn mode_of_egress(&self) -> Option<Mode> {
        self.egress.as_ref().map(|_| self.egress_mode.or(self.mode).unwrap_or(Mode::Enforce))
    }

    pub fn floating_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.floating.iter().flatten().copied()
    }

    /// Returns the node labels by which the service prefers tasks, each after the label that names it.
    pub fn zones(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let both =
            [(VIP_PREFER.name, &self.vip_prefer), (PUBLISH_PREFER.name, &self.publish_prefer)];
        both.into_iter().filter_map(|(label, it)| Some((label, it.as_ref()?.node_label()?)))
    }

    /// Returns the first run of the schedule after `last`; `None` for a date that does not exist.
    pub fn next_run(&self, last: Timestamp) -> Option<Timestamp> {
        self.schedule.as_ref()?.next_after(last, self.timezone.as_ref())
    }

    /// Returns the devices that a node must have: paths, CDI names, [`GPU_DEVICE`] and a number of such GPUs.
    pub fn needed_devices(&self) -> Vec<String> {
        let devices = self.devices.clone().unwrap_or_default();
        let mut needed = Vec::from_iter(devices.paths.into_iter().map(|it| it.host_path));
        needed.extend(devices.cdi_names);
        needed.extend(self.gpus.iter().map(|_| GPU_DEVICE.to_owned()));
        if let Some(Gpus::Count(count @ 2..)) = self.gpus.as_ref().map(|it| &it.gpus) {
            needed.push(format!("{count} {GPU_DEVICE}s"));
        }
        needed
    }
}
