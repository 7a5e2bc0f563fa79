//! Updates of a node's view on the wire. Changes that many nodes receive are compressed once and
//! sent to all: in a cluster of thousands of nodes, every node learns about every node.

use std::io::{Read as _, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use swarmnet_model::ViewUpdate;
use swarmnet_model::limits::RPC_MESSAGE_BYTES_MAX;

use crate::document::{BadDocument, decode};
use crate::v1::SessionMessage;

/// Bytes of decompressed changes: the whole view of a node in a large cluster.
const UNPACKED_BYTES_MAX: u64 = 256 << 20;

/// Compresses the document of a `ViewUpdate` for `SessionMessage.shared_changes`.
pub fn pack(document: &[u8]) -> Bytes {
    let mut packed = ZlibEncoder::new(Vec::new(), Compression::fast());
    let written = packed.write_all(document).and_then(|()| packed.finish());
    written.expect("memory takes all that is written").into()
}

/// Received part of an update whose shared changes need several messages.
#[derive(Debug, Default)]
pub struct Incoming {
    packed: Vec<u8>,
}

impl Incoming {
    /// Takes the next message of a session; returns the update that the message completes, if any.
    ///
    /// # Errors
    /// `BadDocument` with the name of the field.
    pub fn take(&mut self, message: &SessionMessage) -> Result<Option<ViewUpdate>, BadDocument> {
        if self.packed.len() + message.shared_changes.len() > RPC_MESSAGE_BYTES_MAX {
            let error = std::io::Error::other("more than a view may have");
            return Err(BadDocument::new("shared_changes", error));
        }
        self.packed.extend_from_slice(&message.shared_changes);
        if message.view_update.is_empty() {
            return Ok(None);
        }
        let mut update: ViewUpdate = decode("view_update", &message.view_update)?;
        let packed = std::mem::take(&mut self.packed);
        if !packed.is_empty() {
            let shared: ViewUpdate = decode("shared_changes", &unpack(&packed)?)?;
            update.put.extend(shared.put);
            update.removed.extend(shared.removed);
        }
        Ok(Some(update))
    }
}

fn unpack(packed: &[u8]) -> Result<Vec<u8>, BadDocument> {
    let mut document = Vec::new();
    // A document that is cut off here cannot be decoded.
    let read = ZlibDecoder::new(packed).take(UNPACKED_BYTES_MAX).read_to_end(&mut document);
    read.map_err(|error| BadDocument::new("shared_changes", error))?;
    Ok(document)
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{ItemKey, NodeId, TaskId};

    use super::*;
    use crate::document::encode;

    fn removal(key: ItemKey) -> ViewUpdate {
        ViewUpdate { generation: 7, full: false, put: Vec::new(), removed: vec![key] }
    }

    #[test]
    fn shared_changes_join_the_node_s_own() {
        let own = ItemKey::Task(TaskId::from_text("t"));
        let shared = ItemKey::Peer(NodeId::from_text("n"));
        let mut packed = pack(&encode(&removal(shared.clone())));
        let piece = SessionMessage {
            shared_changes: packed.split_to(packed.len() / 2),
            ..SessionMessage::default()
        };
        let last = SessionMessage {
            view_update: encode(&removal(own.clone())),
            shared_changes: packed,
            ..SessionMessage::default()
        };
        let both = ViewUpdate { removed: vec![own, shared], ..removal(ItemKey::Settings) };
        let mut incoming = Incoming::default();
        for _ in 0..2 {
            assert_eq!(incoming.take(&piece).unwrap(), None);
            assert_eq!(incoming.take(&last).unwrap().as_ref(), Some(&both));
        }
        let error = incoming.take(&last).unwrap_err();
        assert_eq!(error.to_string(), "field shared_changes of the message is not valid");
    }
}
