//! Gives ureq the Kafka client's TLS configuration, so the same keystores, truststores and
//! verification options work for HTTPS.

use std::io::{Read as _, Write as _};
use std::sync::Arc;

use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, StreamOwned};
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport, TransportAdapter,
};

use crate::types::without_brackets;

const BUFFER_BYTES: usize = 128 << 10;

#[derive(Debug)]
pub(super) struct TlsConnector(pub Arc<ClientConfig>);

struct TlsTransport(StreamOwned<ClientConnection, TransportAdapter>, LazyBuffers);

impl<In: Transport> Connector<In> for TlsConnector {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        plain: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        let plain: Self::Out = Box::new(plain.ok_or(Error::ConnectionFailed)?);
        if !details.needs_tls() {
            return Ok(Some(plain));
        }
        let host = without_brackets(details.uri.host().unwrap_or_default()).to_owned();
        let name = ServerName::try_from(host).map_err(|_| Error::Tls("invalid host name"))?;
        let connection = ClientConnection::new(Arc::clone(&self.0), name)?;
        // The first write performs the handshake.
        let stream = StreamOwned::new(
            connection,
            TransportAdapter::new(plain, details.current_time.clone()),
        );
        Ok(Some(Box::new(TlsTransport(stream, LazyBuffers::new(BUFFER_BYTES, BUFFER_BYTES)))))
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.1
    }

    fn transmit_output(&mut self, bytes_len: usize, timeout: NextTimeout) -> Result<(), Error> {
        let TlsTransport(stream, buffers) = self;
        stream.sock.set_timeout(timeout);
        stream.write_all(&buffers.output()[..bytes_len])?;
        stream.flush()?;
        Ok(())
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        let TlsTransport(stream, buffers) = self;
        stream.sock.set_timeout(timeout);
        let bytes_len = stream.read(buffers.input_append_buf())?;
        buffers.input_appended(bytes_len);
        Ok(bytes_len != 0)
    }

    fn is_open(&mut self) -> bool {
        self.0.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl std::fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TlsTransport")
    }
}
