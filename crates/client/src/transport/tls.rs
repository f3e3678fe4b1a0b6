//! Connections with TLS (feature `tls`).
//!
//! *Invariant*: a server must show a certificate for the host of the address that was dialled.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use quire_base::text::decode_pem;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;

use super::address::{Dial, PlainDial, Stream};
use crate::error::DriverError;
use quire_base::address;

/// Connects with TLS. It is a value for [`Options::dial`](crate::Options::dial).
///
/// ```no_run
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use quire_client::{Options, TlsDial};
/// let dial = std::sync::Arc::new(TlsDial::new(&std::fs::read("ca.pem")?, None)?);
/// let token = Some(std::fs::read_to_string("shop.token")?);
/// let options = Options { dial, token, ..Options::default() };
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct TlsDial(Arc<ClientConfig>);

impl TlsDial {
    /// Trusts the certificates in `authorities`. `identity` is the client's own certificate and its
    /// key. All three are PEM.
    pub fn new(
        authorities: &[u8],
        identity: Option<(&[u8], &[u8])>,
    ) -> Result<TlsDial, DriverError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            CertificateDer::pem_slice_iter(decode_pem(authorities).as_bytes()).flatten(),
        );
        if roots.is_empty() {
            return Err(invalid("there is no CA certificate in PEM form"));
        }
        // rustls prefers its other provider, which takes minutes to build.
        #[allow(deprecated)]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().map_err(invalid)?;
        let builder = builder.with_root_certificates(roots);
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some((chain, key)) => {
                let chain = CertificateDer::pem_slice_iter(decode_pem(chain).as_bytes())
                    .flatten()
                    .collect();
                let key =
                    PrivateKeyDer::from_pem_slice(decode_pem(key).as_bytes()).map_err(invalid)?;
                builder.with_client_auth_cert(chain, key).map_err(invalid)?
            }
        };
        Ok(TlsDial::from(Arc::new(config)))
    }
}

impl From<Arc<ClientConfig>> for TlsDial {
    fn from(config: Arc<ClientConfig>) -> TlsDial {
        TlsDial(config)
    }
}

fn invalid(why: impl std::fmt::Display) -> DriverError {
    DriverError::Invalid(format!("TLS: {why}"))
}

impl Dial for TlsDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let name = ServerName::try_from(address::host(address).to_owned());
            let (name, plain) = (name.map_err(io::Error::other)?, PlainDial.dial(address).await?);
            let stream = TlsConnector::from(self.0.clone()).connect(name, plain).await?;
            Ok(Box::new(PlainEnd(stream)) as Box<dyn Stream>)
        })
    }

    fn prefetch_dns<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ()> {
        PlainDial.prefetch_dns(address)
    }

    fn is_encrypted(&self) -> bool {
        true
    }
}

/// Reports a plain EOF if the server dies without TLS's `close_notify`. Each answer carries its
/// length, so its reader still notices a truncation.
struct PlainEnd<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for PlainEnd<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match ready!(Pin::new(&mut self.0).poll_read(context, buffer)) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            read => Poll::Ready(read),
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PlainEnd<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    struct Failing(io::ErrorKind);

    impl AsyncRead for Failing {
        fn poll_read(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            _: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            Poll::Ready(Err(self.0.into()))
        }
    }

    #[tokio::test]
    async fn a_killed_server_ends_the_stream_as_without_tls() {
        let mut killed = PlainEnd(Failing(io::ErrorKind::UnexpectedEof));
        assert_eq!(killed.read(&mut [0; 1]).await.unwrap(), 0);
        let mut garbled = PlainEnd(Failing(io::ErrorKind::InvalidData));
        assert!(garbled.read(&mut [0; 1]).await.is_err());
    }
}
