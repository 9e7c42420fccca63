//! Connects ureq through a SOCKS5 proxy.

use ureq::Error;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    ConnectionDetails, Connector, NextTimeout, TcpConnector, Transport, TransportAdapter,
};

use crate::net::socks::SocksProxy;

/// As a resolver, it returns the proxy's addresses for every URL. As a connector, it dials them and
/// opens the tunnel.
#[derive(Clone, Debug)]
pub(super) struct SocksConnector(pub SocksProxy);

impl Resolver for SocksConnector {
    fn resolve(
        &self,
        _: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        let uri: Uri =
            format!("http://{}", self.0.address).parse().map_err(|_| Error::HostNotFound)?;
        DefaultResolver::default()
            .resolve(&uri, config, timeout)
            .map_err(|error| self.0.unusable(&error.into_io()).into())
    }
}

impl Connector for SocksConnector {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        _: Option<()>,
    ) -> Result<Option<Self::Out>, Error> {
        let socket = TcpConnector::default()
            .connect(details, None::<()>)
            .map_err(|error| self.0.unusable(&error.into_io()))?;
        let socket: Self::Out = Box::new(socket.ok_or(Error::ConnectionFailed)?);
        let mut stream = TransportAdapter::new(socket, details.current_time.clone());
        stream.set_timeout(details.timeout);
        let target = details.uri.scheme().zip(details.uri.authority());
        let target = target
            .and_then(|(scheme, authority)| DefaultResolver::host_and_port(scheme, authority))
            .ok_or(Error::HostNotFound)?;
        self.0.handshake(&mut stream, &target)?;
        Ok(Some(stream.into_inner()))
    }
}
