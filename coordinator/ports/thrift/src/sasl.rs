//! The security layer of SASL GSSAPI (RFC 4752): what client and node agree on, and the protection of frames.

use std::sync::Arc;

use libra_middleware::kerberos::{Context, Protection};
use libra_service::{ErrorCode, ServiceError};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use crate::call::invalid_request;
use crate::codec::frame;

/// Minimum buffer size. In smaller frames, signatures would take most of the space.
const MIN_BUFFER_BYTES: u32 = 1_024;

/// The bit of a protection in offer and choice.
fn bit(protection: Protection) -> u8 {
    match protection {
        Protection::Auth => 1,
        Protection::Integrity => 2,
        Protection::Confidentiality => 4,
    }
}

/// The node's offer: its protections and its buffer size. The size is the largest possible, because the limit on
/// request size applies instead.
pub(crate) fn offer(offered: &[Protection]) -> Vec<u8> {
    let bits = offered.iter().fold(0, |bits, it| bits | bit(*it));
    let size = if bits == bit(Protection::Auth) {
        0
    } else {
        0xff
    };
    vec![bits, size, size, size]
}

/// The client's answer to the offer.
#[derive(Debug, PartialEq, Eq)]
pub struct Choice<'a> {
    pub protection: Protection,
    /// The size of the largest frame that the client takes.
    pub buffer_bytes: u32,
    /// For whom the client wants to act. Most send nothing, or their own principal.
    pub authorization_id: &'a str,
}

/// Parses the client's answer to the offer.
///
/// # Errors
/// When it is not valid, or not one of the protections that were offered.
pub fn read_choice<'a>(
    message: &'a [u8],
    offered: &[Protection],
) -> Result<Choice<'a>, ServiceError> {
    let [chosen, a, b, c, name @ ..] = message else {
        return Err(invalid_request(
            "its SASL quality-of-protection message is too short",
        ));
    };
    let Some(&protection) = offered.iter().find(|it| bit(**it) == *chosen) else {
        let labels: Vec<_> = offered.iter().map(|it| it.label()).collect();
        let message = format!(
            "the client chose a quality of protection that this node does not offer; allowed: {} \
             (libra.security.kerberos.protection)",
            labels.join(" or ")
        );
        return Err(ServiceError::new(ErrorCode::Unauthenticated, message));
    };
    let buffer_bytes = u32::from_be_bytes([0, *a, *b, *c]);
    if protection != Protection::Auth && buffer_bytes < MIN_BUFFER_BYTES {
        let allowed = format!("at least {MIN_BUFFER_BYTES} bytes");
        return Err(ServiceError::invalid(
            "SASL's maximum buffer",
            buffer_bytes.to_string(),
            allowed,
        ));
    }
    let name = str::from_utf8(name).map_err(|_| invalid_request("its authzid is not UTF-8"))?;
    Ok(Choice {
        protection,
        buffer_bytes,
        authorization_id: name,
    })
}

/// Signs or encrypts the frames of a connection, even after the ticket has expired.
pub(crate) struct Layer {
    context: Arc<Mutex<Context>>,
    is_secret: bool,
    buffer_bytes: u32,
}

impl Layer {
    /// The layer for offer and choice, which are only signed.
    pub(crate) fn new(context: Context) -> Self {
        Self {
            context: Arc::new(Mutex::new(context)),
            is_secret: false,
            buffer_bytes: MIN_BUFFER_BYTES,
        }
    }

    /// The layer after the login. `None` if frames stay as they are.
    pub(crate) fn after(self, choice: &Choice<'_>) -> Option<Self> {
        (choice.protection != Protection::Auth).then_some(Self {
            is_secret: choice.protection == Protection::Confidentiality,
            buffer_bytes: choice.buffer_bytes,
            ..self
        })
    }

    /// Returns the frames of a message: as many as the client's buffer needs.
    pub(crate) async fn wrap(&self, message: Vec<u8>) -> Result<Vec<u8>, ServiceError> {
        let (context, is_secret, buffer_bytes) =
            (self.context.clone(), self.is_secret, self.buffer_bytes);
        let frames = spawn_blocking(move || {
            let mut context = context.lock();
            let size = context.max_message_bytes(buffer_bytes, is_secret)?;
            let parts = message.chunks(size.max(1));
            let frames = parts.map(|part| context.wrap(part, is_secret).map(|it| frame(&it)));
            frames.collect::<Result<Vec<_>, _>>().map(|it| it.concat())
        });
        frames
            .await
            .map_err(ServiceError::internal)?
            .map_err(ServiceError::internal)
    }

    /// Returns the content of a frame.
    ///
    /// # Errors
    /// When the frame was changed, repeated or moved, or lacks the agreed protection.
    pub(crate) async fn unwrap(&self, token: bytes::Bytes) -> Result<Vec<u8>, ServiceError> {
        let (context, is_secret) = (self.context.clone(), self.is_secret);
        let content = spawn_blocking(move || context.lock().unwrap(&token, is_secret));
        content
            .await
            .map_err(ServiceError::internal)?
            .map_err(|error| {
                let message = format!("cannot verify or decrypt a SASL frame: {}", error.detail);
                ServiceError::new(ErrorCode::Unauthenticated, message)
            })
    }
}
