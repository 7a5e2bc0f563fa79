//! Pure: netlink attributes of the messages for which rtnetlink has no types.

use rtnetlink::packet_core::{
    DefaultNla, Emitable as _, NLA_F_NESTED, NLA_HEADER_SIZE, NlasIterator,
};

/// Returns the value of an attribute. The flag bits of its type are ignored.
pub(super) fn find(attributes: &[u8], kind: u16) -> Option<&[u8]> {
    let mut valid = NlasIterator::new(attributes).map_while(Result::ok);
    let found = valid.find(|attribute| attribute.kind() == kind)?;
    let length = usize::from(found.length());
    found.into_inner().get(NLA_HEADER_SIZE..length)
}

pub(super) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let attribute = DefaultNla::new(kind, value.to_vec());
    let mut bytes = vec![0; attribute.buffer_len()];
    attribute.emit(&mut bytes);
    bytes
}

pub(super) fn nested(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NLA_F_NESTED, &attributes.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_attributes_are_found_after_padding_and_not_when_truncated() {
        let bytes = [attribute(1, &[7]), nested(2, &[attribute(3, &[1, 2, 3, 4])])].concat();
        assert_eq!(bytes[10..12], (2 | NLA_F_NESTED).to_ne_bytes());
        assert_eq!(find(&bytes, 1), Some(&[7][..]));
        assert_eq!(find(find(&bytes, 2).unwrap(), 3), Some(&[1, 2, 3, 4][..]));
        assert!((0..bytes.len()).all(|length| find(&bytes[..length], 2).is_none()));
    }
}
