//! Pure: divides DNS names into groups, and lists the groups in which a service or a backend has names.
//!
//! `web`, `tasks.web`, `web.1`, `web.1.<id>` and `_http._tcp.web` are in one group, so an index of
//! groups is much smaller than one of names.

use std::hash::{BuildHasher as _, Hasher as _};
use std::net::Ipv4Addr;

use foldhash::fast::FixedState;
use swarmnet_model::view::{Backend, Item, ItemKey, ServiceItem};
use swarmnet_model::{NetworkId, NodeView};

use super::name::labels;

/// Consecutive addresses in one group of reverse names.
const ADDRESSES_PER_GROUP: u32 = 64;

/// Hash that related names share. A collision only makes a group larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct GroupKey(u64);

impl GroupKey {
    pub(super) fn of_text(name: &str) -> Self {
        Self::of_label(group_label(split(name)))
    }

    pub(super) fn of_query(name: &[u8]) -> Self {
        Self::of_label(group_label(labels(name)))
    }

    pub(super) fn of_address(address: Ipv4Addr) -> Self {
        Self((address.to_bits() / ADDRESSES_PER_GROUP).into())
    }

    /// Hashes a label without regard to case.
    fn of_label(label: &[u8]) -> Self {
        let mut hasher = FixedState::default().build_hasher();
        for bytes in label.chunks(size_of::<u64>()) {
            let mut word = 0;
            for byte in bytes {
                word = word << u8::BITS | u64::from(byte.to_ascii_lowercase());
            }
            hasher.write_u64(word);
        }
        Self(hasher.finish())
    }
}

fn split(name: &str) -> impl Iterator<Item = &[u8]> {
    name.as_bytes().split(|byte| *byte == b'.')
}

/// Returns the first label after the prefixes `_port._proto.` and `tasks.`.
fn group_label<'a>(labels: impl Iterator<Item = &'a [u8]>) -> &'a [u8] {
    let mut first = None;
    for label in labels {
        if label.first() == Some(&b'_') {
            first = None;
        } else if first.is_none() && !label.eq_ignore_ascii_case(b"tasks") {
            first = Some(label);
        }
    }
    first.unwrap_or_default()
}

/// Item of a view that has DNS names.
#[derive(Clone, Copy)]
pub(super) enum Owner<'a> {
    Service(&'a ServiceItem),
    Backend(&'a Backend),
}

impl<'a> Owner<'a> {
    pub(super) fn of(item: &'a Item) -> Option<Self> {
        match item {
            Item::Service(service) => Some(Self::Service(service)),
            Item::Backend(backend) => Some(Self::Backend(backend)),
            Item::Settings(_) | Item::Peer(_) | Item::Network(_) | Item::Task(_) => None,
        }
    }

    pub(super) fn find(view: &'a NodeView, key: &ItemKey) -> Option<Self> {
        Self::of(view.get(key)?)
    }

    /// Passes each group with a name of this owner to `visit`, at least once.
    pub(super) fn visit_groups(self, mut visit: impl FnMut(&'a NetworkId, &[GroupKey])) {
        match self {
            Self::Service(service) => {
                for vip in &service.vips {
                    visit(&vip.network_id, &[GroupKey::of_text(&service.name)]);
                    visit(&vip.network_id, &[GroupKey::of_address(vip.address.ip())]);
                }
                for network in &service.networks {
                    for name in network.aliases.iter().chain([&service.name]) {
                        visit(&network.network_id, &[GroupKey::of_text(name)]);
                    }
                }
            }
            Self::Backend(backend) => {
                let label = group_label(split(&backend.task_name));
                let of_task = GroupKey::of_label(label);
                // The service's name is the first label. It has another group if it is `tasks`.
                let service_name = backend.task_name.split('.').next();
                let of_service =
                    service_name.filter(|name| name.as_bytes() != label).map(GroupKey::of_text);
                for attachment in &backend.attachments {
                    let network = &attachment.network_id;
                    visit(network, &[of_task, GroupKey::of_address(attachment.address.ip())]);
                    if let Some(group) = of_service {
                        visit(network, &[group]);
                    }
                    for name in attachment.aliases.iter().chain(&backend.hostname) {
                        visit(network, &[GroupKey::of_text(name)]);
                    }
                }
            }
        }
    }
}
