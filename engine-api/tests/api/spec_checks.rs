//! Refusals and warnings for specs that would fail later, or have no effect.

use serde_json::{Value, json};

use crate::Bed;

fn service(name: &str, container: &Value) -> Value {
    json!({"Name": name, "TaskTemplate": {"ContainerSpec": container}})
}

#[tokio::test]
async fn an_update_warns_if_the_image_lacks_a_digest_that_matters() {
    let bed = Bed::manager();
    let pinned = format!("app:1@sha256:{}", "a".repeat(64));
    bed.client.post("/services/create", &service("web", &json!({"Image": pinned}))).await;
    let warnings = async |image: &str| {
        let shown = bed.client.get("/services/web").await.json();
        let path = format!("/services/web/update?version={}", shown["Version"]["Index"]);
        let answer = bed.client.post(&path, &service("web", &json!({"Image": image}))).await;
        assert!(answer.status.is_success(), "{}", answer.text());
        answer.json()["Warnings"].to_string()
    };
    assert_eq!(warnings(&pinned).await, "null");
    assert!(warnings("app:1").await.contains("no longer pinned to a digest"));
    assert!(warnings("app:1").await.contains("docker service update --force web"));
    assert_eq!(warnings("app:2").await, "null");
    bed.stop().await;
}

#[tokio::test]
async fn a_volume_name_that_the_local_driver_rejects_is_refused() {
    let bed = Bed::manager();
    let cases = [
        ("v", "", 400),
        ("my data", "local", 400),
        ("./data", "", 400),
        ("db", "", 201),
        ("", "", 201),
        ("{{.Service.Name}}", "", 201),
        ("server/share", "nfs", 201),
    ];
    for (index, (source, driver, status)) in cases.into_iter().enumerate() {
        let options = json!({"DriverConfig": {"Name": driver}});
        let mount =
            json!({"Type": "volume", "Source": source, "Target": "/d", "VolumeOptions": options});
        let spec = service(&format!("s{index}"), &json!({"Image": "app", "Mounts": [mount]}));
        let answer = bed.client.post("/services/create", &spec).await;
        assert_eq!(answer.status.as_u16(), status, "{source}: {}", answer.text());
        assert_eq!(answer.text().contains("Mounts[0].Source"), status == 400, "{source}");
    }
    bed.stop().await;
}

#[tokio::test]
async fn addresses_of_a_macvlan_network_are_checked() {
    let bed = Bed::manager();
    let create = async |configs: Value| {
        let network = json!({"Name": "lan", "Driver": "macvlan", "Scope": "swarm", "IPAM": {"Config": configs}});
        bed.client.post("/networks/create", &network).await
    };
    for (config, text) in [
        (json!({"Subnet": "10.5.0.0"}), "invalid subnet 10.5.0.0"),
        (json!({"Subnet": "10.5.0.0/24", "IPRange": "10.5.0.1-10.5.0.9"}), "invalid range"),
        (json!({"Subnet": "10.5.0.0/24", "Gateway": "10.5.0.1/24"}), "invalid gateway"),
        (json!({"Subnet": "fd00::/64", "Gateway": "fd00::1/64"}), "invalid gateway"),
        (json!({"Subnet": "fd00::/64", "AuxiliaryAddresses": {"a": "x"}}), "invalid auxiliary"),
    ] {
        let answer = create(json!([config])).await;
        assert!(answer.text().contains(text), "{config}: {}", answer.text());
    }
    let ipv6 = json!({"Subnet": "fd00::/64", "IPRange": "fd00::/80", "Gateway": "fe80::1"});
    assert_eq!(create(json!([{"Subnet": "10.5.0.0/24"}, ipv6])).await.status.as_u16(), 201);
    bed.stop().await;
}

#[tokio::test]
async fn invalid_base64_is_refused_with_its_position() {
    let bed = Bed::manager();
    for (data, position) in
        [("aGkK!", 4), ("not base64!!!", 3), ("aGkKaG", 4), ("aGkKa", 4), ("a=Gk", 1)]
    {
        for path in ["/secrets/create", "/configs/create"] {
            let answer = bed.client.post(path, &json!({"Name": "key", "Data": data})).await;
            let (status, message) = answer.refusal();
            assert_eq!(status, 400);
            let expected = format!("illegal base64 data at input byte {position}");
            assert!(message.ends_with(&expected), "{data}: {message}");
        }
    }
    bed.stop().await;
}
