//! Connections with TLS (feature `tls`).
//!
//! *Invariant*: a server must show a certificate for the host of the address that was dialled.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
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
            CertificateDer::pem_slice_iter(&tidy(authorities)).flatten(),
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
                let chain = CertificateDer::pem_slice_iter(&tidy(chain)).flatten().collect();
                let key = PrivateKeyDer::from_pem_slice(&tidy(key)).map_err(invalid)?;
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

/// Bytes that cannot be decoded stay as they are: PEM allows any bytes between its sections.
fn tidy(pem: &[u8]) -> Vec<u8> {
    quire_text::decode(pem).map_or_else(|_| pem.to_vec(), |text| quire_text::tidy(&text).into())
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
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    fn learn_name<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ()> {
        PlainDial.learn_name(address)
    }
}
