//! Pure: text of `swarmnet debug lb`.

use std::fmt;

use swarmnet_agent::debug::lb::{LbService, LbView};

use crate::text::table;

/// Table with a row for each backend.
pub struct LbText<'a>(pub &'a LbView);

impl fmt::Display for LbText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = Vec::new();
        for service in &self.0.services {
            let head =
                |first: bool, text: &str| if first { text.to_owned() } else { String::new() };
            let new_flows = service.new_flows.to_string();
            let bytes = service.bytes.to_string();
            if service.backends.is_empty() {
                let none =
                    [service.service.as_str(), &service.frontend, "none", "", "", "", "", ""];
                let mut row: Vec<String> = none.iter().map(|cell| (*cell).to_owned()).collect();
                row.extend([new_flows, bytes]);
                rows.push(row);
                continue;
            }
            for (at, backend) in service.backends.iter().enumerate() {
                rows.push(vec![
                    head(at == 0, &service.service),
                    head(at == 0, &service.frontend),
                    backend.task.clone(),
                    backend.node.clone(),
                    backend.address.clone(),
                    if backend.ejected.is_empty() { backend.state } else { "ejected" }.to_owned(),
                    format!("{:.1}%", backend.share_percent),
                    backend.flows.to_string(),
                    head(at == 0, &new_flows),
                    head(at == 0, &bytes),
                ]);
            }
        }
        let header = [
            "SERVICE",
            "FRONTEND",
            "TASK",
            "NODE",
            "ADDRESS",
            "STATE",
            "SHARE",
            "FLOWS",
            "NEW FLOWS",
            "BYTES",
        ];
        table::write(f, &header, &rows)?;
        for LbService { frontend, backends, .. } in &self.0.services {
            for backend in backends {
                for (port, reason) in &backend.ejected {
                    writeln!(
                        f,
                        "{} is ejected from {frontend}: it {} connections at port {port}; the shares \
                         apply to that port",
                        backend.task,
                        reason.as_str()
                    )?;
                }
            }
        }
        for short in self.0.services.iter().filter(|s| s.slots < s.slots_wanted) {
            let LbService { service, frontend, slots, slots_wanted, .. } = short;
            writeln!(
                f,
                "{service} ({frontend}) has {slots} slots instead of {slots_wanted}: this node's table \
                 of slots is full, and new connections spread less evenly"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use swarmnet_agent::debug::lb::LbBackend;

    use super::*;

    #[test]
    fn a_service_is_named_once_and_its_lack_of_slots_is_explained() {
        let backend = |task: &str, share_percent: f64| LbBackend {
            task: task.to_owned(),
            node: "node 0".to_owned(),
            address: "0.0.0.0".to_owned(),
            state: "active",
            ejected: Default::default(),
            share_percent,
            flows: 0,
        };
        let web = LbService {
            service: "web".to_owned(),
            frontend: "30000->80/tcp".to_owned(),
            slots: 4,
            slots_wanted: 251,
            packets: 0,
            bytes: 0,
            new_flows: 0,
            refused: 0,
            backends: vec![backend("backend 1", 25.0), backend("backend 2", 75.0)],
        };
        expect![[r#"
            SERVICE  FRONTEND       TASK       NODE    ADDRESS  STATE   SHARE  FLOWS  NEW FLOWS  BYTES
            web      30000->80/tcp  backend 1  node 0  0.0.0.0  active  25.0%  0      0          0
                                    backend 2  node 0  0.0.0.0  active  75.0%  0
            web (30000->80/tcp) has 4 slots instead of 251: this node's table of slots is full, and new connections spread less evenly
        "#]]
        .assert_eq(&LbText(&LbView { services: vec![web] }).to_string());
    }
}
