//! Tests of calls that create and remove networks.

use swarmnet_model::NodeNetworkAttachment;
use swarmnet_model::network::dual_stack::Ipv6Spec;
use swarmnet_model::network::encryption::ENCRYPTED_OPTION;

use super::*;
use crate::world::{START, World};

const GIVEN: &str = "
    network ingress 10.0.0.0/24
    network net 10.0.1.0/24 fd00:1::/48";

fn created(edit: impl FnOnce(&mut NetworkSpec)) -> Result<Network, String> {
    let mut spec = NetworkSpec { name: "new".to_owned(), ..NetworkSpec::default() };
    edit(&mut spec);
    match create(&World::given(GIVEN).tables, &spec, START, &mut || 1) {
        Ok(decision) => match decision.changes.as_slice() {
            [Change::CreateNetwork(network)] => Ok(Network::clone(network)),
            other => panic!("not one network: {other:?}"),
        },
        Err(error) => Err(error.to_string()),
    }
}

fn with_option(key: &str, value: &str) -> impl FnOnce(&mut NetworkSpec) {
    let (key, value) = (key.to_owned(), value.to_owned());
    move |spec| {
        spec.options.insert(key, value);
    }
}

#[test]
fn a_network_gets_the_first_free_subnet_and_the_next_vni() {
    let network = created(|_| {}).unwrap();
    assert_eq!(network.subnet.subnet.to_string(), "10.0.2.0/24");
    assert_eq!(network.subnet.gateway.to_string(), "10.0.2.1");
    assert_eq!(network.vni.get(), 4098);
}

#[test]
fn a_named_vni_is_taken_as_it_is() {
    assert_eq!(created(with_option(VNI_OPTION, "77")).unwrap().vni.get(), 77);
}

#[test]
fn a_vni_rests_until_the_tasks_of_its_removed_network_have_stopped() {
    let mut spec = NetworkSpec { name: "gone".to_owned(), ..NetworkSpec::default() };
    let given = format!("{GIVEN}\n network gone 10.0.2.0/24 removed");
    let tables = World::given(&given).tables;
    let vni = |spec: &NetworkSpec| match create(&tables, spec, START, &mut || 1) {
        Ok(decision) => match decision.changes.as_slice() {
            [Change::CreateNetwork(network)] => network.vni.to_string(),
            other => panic!("not one network: {other:?}"),
        },
        Err(error) => error.message,
    };
    assert_eq!(vni(&spec), "4099", "the name is free, the VNI 4098 is not");
    spec.options.insert(VNI_OPTION.to_owned(), "4098".to_owned());
    let text = "VXLAN identifier 4098 is already in use by network gone, whose last tasks are still stopping";
    assert_eq!(vni(&spec), text);
}

#[test]
fn vnis_are_unique_and_in_range() {
    for (value, text) in [
        ("4097", "VXLAN identifier 4097 is already in use by network net"),
        ("3", "invalid VXLAN identifier '3': must be 16 to 16777215"),
        ("16777216", "invalid VXLAN identifier '16777216': must be 16 to 16777215"),
        ("x", "invalid VXLAN identifier 'x': must be 16 to 16777215"),
    ] {
        let error = created(with_option(VNI_OPTION, value)).unwrap_err();
        assert!(error.ends_with(text), "{error}");
    }
}

#[test]
fn names_are_unique_and_not_predefined() {
    assert_eq!(
        created(|spec| "net".clone_into(&mut spec.name)).unwrap_err(),
        "network with name net already exists"
    );
    assert_eq!(
        created(|spec| "host".clone_into(&mut spec.name)).unwrap_err(),
        "host is a pre-defined network and cannot be created"
    );
}

#[test]
fn the_ingress_network_is_unique_and_not_attachable() {
    assert_eq!(
        created(|spec| spec.ingress = true).unwrap_err(),
        "rpc error: code = AlreadyExists desc = ingress network (ingress) is already present"
    );
    assert_eq!(
        created(|spec| (spec.ingress, spec.attachable) = (true, true)).unwrap_err(),
        "rpc error: code = InvalidArgument desc = ingress network cannot be attachable"
    );
}

#[test]
fn every_value_of_the_option_encrypts() {
    for value in ["", "true", "false"] {
        assert!(created(with_option(ENCRYPTED_OPTION, value)).unwrap().encrypted, "{value}");
    }
    assert!(!created(|_| {}).unwrap().encrypted);
}

#[test]
fn an_mtu_must_leave_room_for_the_tunnel() {
    assert!(created(with_option(MTU_OPTION, "9000")).is_ok());
    for wrong in ["big", "117", "70000"] {
        assert!(created(with_option(MTU_OPTION, wrong)).is_err(), "{wrong}");
    }
}

#[test]
fn a_network_in_use_stays() {
    let removed = |more: &str, id: &str| {
        let tables = World::given(&format!("{GIVEN}\n{more}")).tables;
        remove(&tables, &NetworkId::from_text(id))
            .map_or_else(|error| error.to_string(), |_| "removed".to_owned())
    };
    assert_eq!(removed("", "none"), "network none not found");
    assert_eq!(
        removed("service web net=net", "net"),
        "rpc error: code = FailedPrecondition desc = network net is in use by service web (web)"
    );
    let stopping = "service web net=net removed\n task web.1 t1 n1 running desired=remove";
    assert_eq!(removed(stopping, "net"), "removed");
    assert_eq!(
        removed("service web net=net removed\n task web.1 t1 n1 running", "net"),
        "rpc error: code = FailedPrecondition desc = network net is in use by task t1 (web.1)"
    );
    assert_eq!(
        removed("service web publish=80", "ingress"),
        "rpc error: code = FailedPrecondition desc = ingress network cannot be removed because \
         service web depends on it (web)"
    );
    assert_eq!(removed("service web net=net publish=80@host", "ingress"), "removed");
}

#[test]
fn a_refusal_names_the_users_but_not_thousands() {
    let mut given = GIVEN.to_owned();
    for number in 1..=8 {
        given += &format!("\n service s{number} net=net\n task s{number}.1 t{number} n1 running");
    }
    let mut world = World::given(&given);
    let removed =
        |world: &World| remove(&world.tables, &NetworkId::from_text("net")).unwrap_err().message;
    assert_eq!(
        removed(&world),
        "network net is in use by service s1 (s1, s2, s3, s4, s5 and 3 more)"
    );
    for number in 1..=7 {
        world.edit(&format!("s{number}"), |service| service.pending_delete = true);
    }
    world.edit("s8", |service| service.spec.task.networks.clear());
    assert_eq!(
        removed(&world),
        "network net is in use by task t1 (s1.1, s2.1, s3.1, s4.1, s5.1 and 3 more)",
        "tasks that still run count although their services have left the network"
    );
}

#[test]
fn a_removed_network_is_gone_for_calls_and_its_name_is_free() {
    let tables = World::given(&format!("{GIVEN}\n network gone 10.0.2.0/24 removed")).tables;
    let again = remove(&tables, &NetworkId::from_text("gone")).unwrap_err();
    assert_eq!(again.to_string(), "network gone not found");
    let spec = NetworkSpec { name: "gone".to_owned(), ..NetworkSpec::default() };
    assert!(create(&tables, &spec, START, &mut || 1).is_ok());
}

#[test]
fn names_are_checked_as_docker_checks_them() {
    let named = |name: &str| created(|spec| name.clone_into(&mut spec.name)).unwrap_err();
    let invalid = "rpc error: code = InvalidArgument desc = ";
    for (name, text) in [
        ("", "meta: name must be provided"),
        ("a.b", "name must be valid as a DNS name component"),
        ("-a", "name must be valid as a DNS name component"),
        (&"x".repeat(64), "name must be 63 characters or fewer"),
        (&"x".repeat(10_000), "name must be 63 characters or fewer"),
    ] {
        assert_eq!(named(name), format!("{invalid}{text}"));
    }
}

#[test]
fn labels_and_unknown_options_are_stored() {
    let network = created(|spec| {
        spec.labels.insert("tier".to_owned(), "back".to_owned());
        spec.options.insert("com.example.option".to_owned(), "x".to_owned());
    });
    let spec = network.unwrap().spec;
    assert_eq!((spec.labels["tier"].as_str(), spec.options.len()), ("back", 1));
}

#[test]
fn a_network_that_the_nodes_make_has_a_name_of_its_own_and_stays_while_it_is_used() {
    let mut world = World::given("network net 10.0.1.0/24\nservice web");
    let spec = |name: &str| NodeNetworkSpec { name: name.to_owned(), ..NodeNetworkSpec::default() };
    let taken = create_on_nodes(&world.tables, &spec("net"), START, &mut || 1).unwrap_err();
    assert_eq!(taken.message, "network with name net already exists");
    world.write(create_on_nodes(&world.tables, &spec("lan"), START, &mut || 1).unwrap().changes);
    let id = world.tables.node_networks.keys().next().unwrap().clone();
    let wanted = NodeNetworkAttachment {
        network_id: id.clone(),
        spec: spec("lan"),
        aliases: Vec::new(),
        driver_options: Default::default(),
    };
    world.edit("web", |service| service.spec.task.node_networks = vec![wanted]);
    let used = remove(&world.tables, &id).unwrap_err();
    assert!(used.message.ends_with("is in use by service web (web)"), "{}", used.message);
    world.edit("web", |service| service.spec.task.node_networks.clear());
    world.write(remove(&world.tables, &id).unwrap().changes);
    assert!(world.tables.node_networks.is_empty());
}

fn with_ipv6(subnet: &str, gateway: &str) -> impl FnOnce(&mut NetworkSpec) {
    let ipv6 = Ipv6Spec { subnet: subnet.parse().ok(), gateway: gateway.parse().ok() };
    |spec| spec.ipv6 = Some(ipv6)
}

#[test]
fn networks_get_the_next_ipv6_subnet_of_the_cluster() {
    let first = created(with_ipv6("", "")).unwrap().subnet.ipv6.unwrap();
    let [site, _, _, number, ..] = first.ip().segments();
    assert_eq!((site >> 8, number, first.prefix()), (0xfd, 0, 64));
    let tables = World::given(&format!("network net 10.0.1.0/24 {first} removed")).tables;
    let ipv4 = swarmnet_model::testing::subnet("10.0.2.0/24");
    let next = subnet6::choose(&tables, &Ipv6Spec::default(), &ipv4).unwrap();
    assert_eq!(next.ip().to_bits() - first.ip().to_bits(), 1 << 64);
}

#[test]
fn an_ipv6_subnet_is_taken_or_refused_with_the_reason() {
    let taken = created(with_ipv6("2001:db8::7/120", "2001:db8::1")).unwrap();
    assert_eq!(taken.subnet.ipv6.unwrap().to_string(), "2001:db8::/120");
    for (subnet, gateway, reason) in [
        ("fd00:2::/121", "", "with 10.0.2.0/24 the prefix has at most 120 bits"),
        ("fe80::/64", "", "a part of 2000::/3 or fc00::/7"),
        ("::ffff:10.9.0.0/120", "", "a part of 2000::/3 or fc00::/7"),
        ("2000::/2", "", "a part of 2000::/3 or fc00::/7"),
        ("fd00:1:0:5::/64", "", "overlaps with subnet fd00:1::/48 of network net"),
        ("fd00::/16", "", "overlaps with subnet fd00:1::/48 of network net"),
        ("fd00:2::/64", "fd00:2::fe", "with the IPv4 gateway 10.0.2.1 it must be fd00:2::1"),
    ] {
        let error = created(with_ipv6(subnet, gateway)).unwrap_err();
        assert!(error.contains(reason), "{subnet}: {error}");
    }
}

#[test]
fn ipv6_needs_its_mtu() {
    let mut spec = NetworkSpec { name: "new".to_owned(), ..NetworkSpec::default() };
    with_ipv6("", "")(&mut spec);
    with_option(MTU_OPTION, "1329")(&mut spec);
    let refusal = create(&World::given("node b").tables, &spec, START, &mut || 1).err().unwrap();
    assert_eq!(refusal.message, format!("{MTU_OPTION}: IPv6 needs at least 1330"));
}

#[test]
fn reserved_addresses_belong_to_the_subnet() {
    for (text, is_valid) in [("10.0.1.2, 10.0.1.3", true), ("10.0.2.2", false), ("db", false)] {
        let mut spec = NetworkSpec::default();
        spec.labels.insert("swarmnet.reserved-addresses".to_owned(), text.to_owned());
        let checked = Place::Network
            .check_new(&spec.labels)
            .and_then(|()| check_reserved(&spec, "10.0.1.0/24".parse().unwrap()));
        assert_eq!(checked.is_ok(), is_valid, "{text}");
    }
}
