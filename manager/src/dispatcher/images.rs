//! Pure: tells a node which of its images the services still name.

use std::collections::BTreeSet;

use swarmnet_model::Tables;
use swarmnet_model::service::image_name::canonical;

/// Part of a node's share of the log that reading one service costs: among ten thousand services, a node
/// may ask every four seconds.
const BYTES_PER_SERVICE: usize = 100;

/// Returns the cost of a question, in bytes of the asking node's share.
pub(super) fn cost(tables: &Tables, references: &[String]) -> usize {
    (tables.services.len() + references.len()) * BYTES_PER_SERVICE
}

/// Returns the references that the present or previous spec of a service names.
pub(super) fn named_images(tables: &Tables, mut references: Vec<String>) -> Vec<String> {
    let kept = tables.services.values().filter(|service| !service.pending_delete);
    let specs = kept.flat_map(|service| service.previous_spec.iter().chain([&service.spec]));
    let named: BTreeSet<_> =
        specs.flat_map(|spec| spec.task.container.images()).map(canonical).collect();
    references.retain(|reference| named.contains(&canonical(reference)));
    references
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn the_image_of_a_rollback_is_named() {
        let mut world = World::given("service web image=web:1\nservice old image=old removed");
        world.update_image("web", "web:2");
        world.update_image("web", "web:3");
        let asked = ["web:1", "docker.io/library/web:2", "web:3", "old"].map(str::to_owned);
        assert_eq!(named_images(&world.tables, asked.to_vec()), asked[1..3]);
    }
}
