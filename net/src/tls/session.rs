//! The TLS session of one connection, between buffers of encrypted and plain bytes.

use std::io::{Read, Write};
use std::sync::Arc;

use rustls::Connection;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;

use tidemill_core::ids::BrokerId;
use tidemill_core::io::{AlignedBuffer, WriteBuffer};

use super::{SessionError, certificate_name};
use crate::limits::{TLS_RECEIVE_BYTES, TLS_SEND_BYTES};

/// A TLS connection with its receive and send buffers.
pub struct Session {
    connection: Connection,
    /// The receive buffer; `None` during a receive.
    received: Option<AlignedBuffer>,
    /// Encrypted bytes to send, and their number.
    encrypted: WriteBuffer,
    encrypted_count: usize,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Session {{ is_handshaking: {} }}", self.connection.is_handshaking())
    }
}

impl Session {
    pub(super) fn new(mut connection: Connection) -> Self {
        // The caller bounds the input: it writes one buffer at a time and waits until that is sent.
        connection.set_buffer_limit(None);
        Self {
            connection,
            received: Some(AlignedBuffer::new(TLS_RECEIVE_BYTES)),
            encrypted: Arc::new(AlignedBuffer::new(TLS_SEND_BYTES)),
            encrypted_count: 0,
        }
    }

    /// Whether the handshake is incomplete, so that plain bytes cannot be sent yet.
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// The buffer for the next receive.
    ///
    /// # Panics
    /// When the buffer is already taken.
    pub fn take_buffer(&mut self) -> AlignedBuffer {
        self.received.take().expect("the buffer is lent")
    }

    /// Returns the buffer.
    pub fn give_buffer_back(&mut self, buffer: AlignedBuffer) {
        assert!(self.received.is_none(), "a second buffer");
        self.received = Some(buffer);
    }

    /// Decrypts the start of the received bytes and advances `bytes`. Before the next call, read everything that
    /// [`Session::read`] returns.
    ///
    /// # Errors
    /// The peer violates the protocol, or its certificate was rejected. An alert may have to be sent.
    pub fn decrypt_from(&mut self, bytes: &mut &[u8]) -> Result<(), SessionError> {
        let before = bytes.len();
        let taken = self.connection.read_tls(bytes);
        let taken = taken.map_err(|error| rustls::Error::General(error.to_string()))?;
        assert_eq!(bytes.len() + taken, before, "what is taken is gone");
        self.connection.process_new_packets()?;
        Ok(())
    }

    /// Reads decrypted bytes. Returns their number, 0 when there are none.
    pub fn read(&mut self, room: &mut [u8]) -> usize {
        // The reader reports a lack of data as an error. The socket reports the end of the connection.
        self.connection.reader().read(room).unwrap_or(0)
    }

    /// Encrypts bytes for sending.
    pub fn write(&mut self, bytes: &[u8]) {
        assert!(!self.is_handshaking(), "a write during the handshake");
        self.connection.writer().write_all(bytes).expect("there is no limit");
    }

    /// Whether encrypted bytes must be sent before further ones are written.
    pub fn has_encrypted(&self) -> bool {
        self.encrypted_count > 0 || self.connection.wants_write()
    }

    /// The next buffer to send and its length. It stays the same until [`Session::is_sent`].
    pub fn next_encrypted(&mut self) -> Option<(WriteBuffer, usize)> {
        if self.encrypted_count == 0 && self.connection.wants_write() {
            let buffer = Arc::get_mut(&mut self.encrypted).expect("the last one was sent");
            let mut room = &mut buffer[..];
            let all = room.len();
            while self.connection.wants_write() && !room.is_empty() {
                let _ = self.connection.write_tls(&mut room).expect("memory takes bytes");
            }
            self.encrypted_count = all - room.len();
        }
        (self.encrypted_count > 0).then(|| (Arc::clone(&self.encrypted), self.encrypted_count))
    }

    /// Marks the buffer as sent.
    pub fn is_sent(&mut self) {
        self.encrypted_count = 0;
    }

    /// Checks that the peer's certificate contains the name of broker `node`.
    ///
    /// # Errors
    /// The certificate belongs to another broker.
    pub fn check_name(&self, node: u32) -> Result<(), SessionError> {
        let name = certificate_name(BrokerId::of_node(node).expect("callers have checked the node id"));
        let wrong = || SessionError::Name(name.clone());
        let shown = self.connection.peer_certificates().and_then(|chain| chain.first()).ok_or_else(wrong)?;
        let certificate = ParsedCertificate::try_from(shown)?;
        let wanted = ServerName::try_from(name.as_str()).map_err(|_| wrong())?;
        verify_server_name(&certificate, &wanted).map_err(|_| wrong())
    }
}
