//! Pure: text of `swarmnet debug ingress`.

use std::fmt;

use swarmnet_agent::debug::ingress::{IngressPort, IngressTarget, IngressView};

use crate::text::{floating, table};

/// Tables of the published ports, the floating addresses and the tasks behind the ports.
pub struct IngressText<'a>(pub &'a IngressView);

/// Returns `8080/tcp`, or `10.0.0.1:8080/tcp` if only one address answers.
fn published(port: &IngressPort) -> String {
    let number = format!("{}/{}", port.published, port.protocol);
    match &port.address {
        None => number,
        Some(address) if address.contains(':') => format!("[{address}]:{number}"),
        Some(address) => format!("{address}:{number}"),
    }
}

impl fmt::Display for IngressText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let note = |port: &IngressPort| match (&port.owner, port.slots) {
            (Some(program), _) => format!("belongs to {program}"),
            (None, 0) => "no backend".to_owned(),
            (None, _) => String::new(),
        };
        let row = |port: &IngressPort| {
            vec![
                published(port),
                port.target.to_string(),
                port.service.clone(),
                port.mode.to_owned(),
                port.slots.to_string(),
                port.clients
                    .as_ref()
                    .map_or_else(|| "all".to_owned(), |clients| clients.join(", ")),
                note(port),
            ]
        };
        let rows: Vec<_> = self.0.ports.iter().map(row).collect();
        table::write(
            f,
            &["PUBLISHED", "TARGET", "SERVICE", "MODE", "SLOTS", "CLIENTS", "NOTE"],
            &rows,
        )?;
        writeln!(f)?;
        if !self.0.floating.is_empty() {
            let rows: Vec<_> = self.0.floating.iter().map(floating::row).collect();
            table::write(f, &floating::HEADER, &rows)?;
            writeln!(f)?;
        }
        let row = |t: &IngressTarget| {
            vec![t.task.clone(), t.gateway.clone(), format!("{}/{}", t.port, t.protocol)]
        };
        let rows: Vec<_> = self.0.targets.iter().map(row).collect();
        table::write(f, &["TASK HERE", "GATEWAY ADDRESS", "PORT"], &rows)?;
        writeln!(f)?;
        writeln!(f, "heard on:  {}", self.0.addresses.join(", "))?;
        writeln!(f, "uplinks:   {}", self.0.uplinks.join(", "))?;
        let reserved: Vec<_> = self.0.reserved.iter().map(ToString::to_string).collect();
        writeln!(f, "reserved:  {}", reserved.join(", "))
    }
}
