//! Files of the web UI, which are part of the program.

use http::Response;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue};

use crate::body;
use crate::error::ApiError;
use crate::reply::Answer;

/// Files by name; the name of `index.html` is empty.
const FILES: &[(&str, &[u8])] = &[
    ("", include_bytes!("../../../web-ui/index.html")),
    ("commands.js", include_bytes!("../../../web-ui/commands.js")),
    ("connections.js", include_bytes!("../../../web-ui/connections.js")),
    ("denied.js", include_bytes!("../../../web-ui/denied.js")),
    ("details.js", include_bytes!("../../../web-ui/details.js")),
    ("dom.js", include_bytes!("../../../web-ui/dom.js")),
    ("evidence.js", include_bytes!("../../../web-ui/evidence.js")),
    ("floating.js", include_bytes!("../../../web-ui/floating.js")),
    ("flows.js", include_bytes!("../../../web-ui/flows.js")),
    ("format.js", include_bytes!("../../../web-ui/format.js")),
    ("header.js", include_bytes!("../../../web-ui/header.js")),
    ("headline.js", include_bytes!("../../../web-ui/headline.js")),
    ("layout.js", include_bytes!("../../../web-ui/layout.js")),
    ("log.js", include_bytes!("../../../web-ui/log.js")),
    ("map.js", include_bytes!("../../../web-ui/map.js")),
    ("model.js", include_bytes!("../../../web-ui/model.js")),
    ("navigation.js", include_bytes!("../../../web-ui/navigation.js")),
    ("nodes.js", include_bytes!("../../../web-ui/nodes.js")),
    ("page.css", include_bytes!("../../../web-ui/page.css")),
    ("page.js", include_bytes!("../../../web-ui/page.js")),
    ("remedy.js", include_bytes!("../../../web-ui/remedy.js")),
    ("reports.js", include_bytes!("../../../web-ui/reports.js")),
    ("route.js", include_bytes!("../../../web-ui/route.js")),
    ("services.js", include_bytes!("../../../web-ui/services.js")),
    ("stream.js", include_bytes!("../../../web-ui/stream.js")),
    ("traffic.js", include_bytes!("../../../web-ui/traffic.js")),
    ("update.js", include_bytes!("../../../web-ui/update.js")),
    ("usage.js", include_bytes!("../../../web-ui/usage.js")),
    ("verdict.js", include_bytes!("../../../web-ui/verdict.js")),
];

/// Content security policy: nothing from another server, and only scripts of this program, because
/// names and log lines are untrusted text.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; \
                      img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Returns a file of the web UI.
///
/// # Errors
/// 404.
pub(super) fn file(name: &str) -> Answer {
    let known = FILES.iter().find(|(known, _)| *known == name);
    let (_, bytes) = known.ok_or_else(ApiError::page_not_found)?;
    let content_type = match name.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "js")) => "text/javascript; charset=utf-8",
        _ => "text/html; charset=utf-8",
    };
    let mut response = Response::new(body::full(*bytes));
    let headers = [
        (CONTENT_TYPE, content_type),
        // Browsers must ask for new files: after an upgrade, files of two versions would not fit
        // together.
        (CACHE_CONTROL, "no-cache"),
        (HeaderName::from_static("content-security-policy"), CONTENT_SECURITY_POLICY),
        (HeaderName::from_static("x-content-type-options"), "nosniff"),
        (HeaderName::from_static("referrer-policy"), "no-referrer"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_file_of_the_page_is_served() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("web-ui");
        for entry in fs::read_dir(folder).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let name = if name == "index.html" { "" } else { &name };
            assert!(file(name).is_ok(), "{name}");
        }
    }
}
