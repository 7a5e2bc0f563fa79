//! Pure but for the nonce: encrypts bytes with XChaCha20-Poly1305.
//!
//! A sealed text is `nonce (24) | ciphertext and tag`. Random nonces of 192 bits never repeat in practice, however many
//! texts are sealed with a key.

use chacha20poly1305::aead::{Aead, AeadInOut, KeyInit, Payload};
use chacha20poly1305::{Key, XChaCha20Poly1305, XNonce};

use crate::ids::fill_random;

const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;

/// Returns the unencrypted `head`, followed by the encrypted text of all `parts`. Opening needs the same key and
/// `context`. The text is copied only once, because a snapshot may have hundreds of megabytes.
pub(crate) fn seal(head: &[u8], key: &[u8; 32], context: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    seal_marked(head, &[], key, context, parts)
}

/// Like [`seal`], but the nonce begins with a mark, which can be read without the key. A mark of up to eight bytes
/// leaves 128 random bits, which do not repeat either.
pub(crate) fn seal_marked(
    head: &[u8],
    mark: &[u8],
    key: &[u8; 32],
    context: &[u8],
    parts: &[&[u8]],
) -> Vec<u8> {
    let mut nonce = [0; NONCE_BYTES];
    fill_random(&mut nonce);
    nonce[..mark.len()].copy_from_slice(mark);
    let mut sealed = [&[head, &nonce], parts, &[&[0; TAG_BYTES]]].concat().concat();
    let (text, tag) = sealed[head.len() + NONCE_BYTES..]
        .split_last_chunk_mut::<TAG_BYTES>()
        .expect("room for the tag is there");
    *tag = cipher(key)
        .encrypt_inout_detached(&XNonce::from(nonce), context, text.into())
        .expect("the cipher only refuses texts of 256 GiB")
        .into();
    sealed
}

/// Decrypts a text; `None` if the text was altered, or encrypted with another key or context.
pub(crate) fn open(key: &[u8; 32], context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, sealed) = sealed.split_first_chunk::<NONCE_BYTES>()?;
    cipher(key).decrypt(&XNonce::from(*nonce), Payload { msg: sealed, aad: context }).ok()
}

fn cipher(key: &[u8; 32]) -> XChaCha20Poly1305 {
    XChaCha20Poly1305::new(&Key::from(*key))
}
