//! The binary transport. With SASL PLAIN or GSSAPI, a login comes first, and messages are in frames. Without SASL there
//! are no frames, and name and password are in the call `OpenSession`.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::{Bytes, BytesMut};
use libra_middleware::tls::Connection;
use libra_middleware::{LEADER_WAIT, parse_user};
use libra_service::{Claims, ErrorCode, Held, Holder, Limit, ServiceError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tonic::transport::server::Connected as _;

use crate::call::{Sender, Thrift, invalid_request};
use crate::codec::{
    EXCEPTION, Fields, ParseError, frame, read_frame, read_login, read_message, read_sasl,
};
use crate::hive::{Body, TApplicationException, TOpenSessionReq};
use crate::methods::{answer, reply};
use crate::sasl::{Layer, offer, read_choice};
use crate::sessions::close_abandoned;

/// The status bytes of SASL.
const START: u8 = 1;
const OK: u8 = 2;
const BAD: u8 = 3;
const COMPLETE: u8 = 5;

/// Maximum size of the login. It has room for a large JWT or ticket.
pub(crate) const MAX_LOGIN_BYTES: usize = 64 << 10;
/// A client can vanish without closing its connection.
const IDLE_TIMEOUT: Duration = Duration::from_hours(24);
/// Time for a client to read the error that ends its connection.
const LINGER: Duration = Duration::from_secs(2);

/// Why a connection ends.
enum End {
    /// There is nothing more to say to the client.
    Closed,
    Refused(Box<ServiceError>),
}

impl From<io::Error> for End {
    fn from(_: io::Error) -> Self {
        Self::Closed
    }
}

impl From<ServiceError> for End {
    fn from(error: ServiceError) -> Self {
        if error.code == ErrorCode::Draining {
            Self::Closed
        } else {
            Self::Refused(error.into())
        }
    }
}

fn too_large(limit: usize) -> End {
    let message = format!(
        "the request has more than {limit} bytes (after login, the limit is libra.limits.body-bytes)"
    );
    ServiceError::new(ErrorCode::BodyTooLarge, message).into()
}

struct Transport {
    thrift: Thrift,
    connection: Connection,
    input: BytesMut,
    has_sasl: bool,
    /// Set if frames are signed or encrypted.
    layer: Option<Layer>,
    sender: Sender,
    /// `None` before the login.
    holder: Option<Holder>,
}

/// Serves a connection until it ends. `first` is its first byte.
pub(crate) async fn serve(thrift: Thrift, connection: Connection, first: u8) {
    let sender = Sender {
        peer: connection.connect_info(),
        sessions: Some(Arc::default()),
        ..Sender::default()
    };
    let mut transport = Transport {
        thrift,
        connection,
        input: BytesMut::new(),
        has_sasl: first == START,
        layer: None,
        sender,
        holder: None,
    };
    if let Err(End::Refused(error)) = transport.run().await {
        let _ = timeout(LINGER, transport.refuse(&error.message)).await;
    }
    close_abandoned(&transport.thrift.services, &transport.sender);
}

impl Transport {
    async fn run(&mut self) -> Result<(), End> {
        if self.has_sasl {
            match &self.read_sasl().await?[..] {
                b"PLAIN" => self.log_in_with_plain().await?,
                b"GSSAPI" => Box::pin(self.log_in_with_gssapi()).await?,
                _ => {
                    return Err(invalid_request("its SASL mechanism is not PLAIN or GSSAPI").into());
                }
            }
            self.write(&[COMPLETE, 0, 0, 0, 0]).await?;
        }
        loop {
            let (message, _memory) = if self.has_sasl {
                self.read_framed().await?
            } else {
                self.read(|input| read_message(input).map(drop)).await?
            };
            if self.holder.is_none()
                && let Ok(first) = read_message(&mut &message[..])
            {
                let text = |id| {
                    first
                        .body
                        .field(Body::REQ)
                        .field(id)
                        .text()
                        .filter(|_| first.method == "OpenSession")
                        .unwrap_or_default()
                };
                if let Err(error) = self
                    .log_in((
                        text(TOpenSessionReq::USERNAME),
                        text(TOpenSessionReq::PASSWORD),
                    ))
                    .await
                {
                    return self.write(&reply(&first, Err(error.into()))).await;
                }
            }
            // A call can last as long as its statement. So this watches whether the client has left.
            let until_left = async {
                if !self.input.is_empty()
                    || self
                        .connection
                        .read_buf(&mut self.input)
                        .await
                        .is_ok_and(|bytes| bytes > 0)
                {
                    std::future::pending::<()>().await;
                }
            };
            let answer = tokio::select! {
                biased;
                answer = answer(&self.thrift, &self.sender, message) => answer?,
                () = until_left => return Ok(()),
            };
            self.write_message(answer).await?;
        }
    }

    async fn log_in_with_plain(&mut self) -> Result<(), End> {
        let login = self.read_sasl().await?;
        let (acts_for, login) = read_login(&login).map_err(invalid_request)?;
        if !["", login.0].contains(&acts_for) {
            self.sender.named = Some(parse_user("authzid", acts_for));
        }
        Ok(self.log_in(login).await?)
    }

    async fn log_in_with_gssapi(&mut self) -> Result<(), End> {
        let login = match self.negotiate().await {
            Ok(claims) => Ok(claims),
            Err(End::Refused(error)) => Err(*error),
            Err(End::Closed) => return Err(End::Closed),
        };
        // A refused login also goes through `log_in`, so that it reaches the audit log.
        self.sender.peer.kerberos = Some(Arc::new(login));
        self.sender.peer.record_request();
        self.holder = Some(self.thrift.log_in(&self.sender).await?.holder());
        Ok(())
    }

    /// Checks the client's ticket, and agrees on a protection.
    async fn negotiate(&mut self) -> Result<Claims, End> {
        let (middleware, core) = (
            self.thrift.middleware.clone(),
            self.thrift.services.core.clone(),
        );
        let token = self.read_sasl().await?.into();
        let accepted = middleware.accept_ticket(token, LEADER_WAIT).await?;
        let user = middleware.user_of_principal(&accepted.client)?;
        if !accepted.reply.is_empty() {
            self.write(&[&[OK][..], &frame(&accepted.reply)].concat())
                .await?;
            self.read_sasl().await?;
        }
        let offered = &core.options().config.security.kerberos.protection;
        let layer = Layer::new(accepted.context);
        self.write(&[vec![OK], layer.wrap(offer(offered)).await?].concat())
            .await?;
        let choice = layer.unwrap(self.read_sasl().await?).await?;
        let choice = read_choice(&choice, offered)?;
        let acts_for = choice.authorization_id;
        if !acts_for.is_empty() {
            let named = if acts_for.contains('@') {
                middleware.user_of_principal(acts_for)
            } else {
                parse_user("authzid", acts_for)
            };
            self.sender.named = Some(named).filter(|it| it.as_ref().ok() != Some(&user));
        }
        self.layer = layer.after(&choice);
        Ok(Claims {
            user: user.to_string(),
            groups: Vec::new(),
            // The login never expires, because a client cannot send a new ticket on an open connection.
            expires_at_ms: 0,
        })
    }

    async fn read_sasl(&mut self) -> Result<Bytes, End> {
        let (message, _) = self.read(|input| read_sasl(input).map(drop)).await?;
        Ok(message.slice(5..))
    }

    /// Reads the frames of one message. With a layer there can be several, because SASL limits their size.
    async fn read_framed(&mut self) -> Result<(Bytes, Option<Held>), End> {
        let (mut message, mut memory) = (Vec::new(), None);
        loop {
            let (framed, held) = self.read(|input| read_frame(input).map(drop)).await?;
            let Some(layer) = &self.layer else {
                return Ok((framed.slice(4..), held));
            };
            let part = layer.unwrap(framed.slice(4..)).await?;
            match &memory {
                None => memory = held,
                Some(first) => {
                    drop(held);
                    first.grow(part.len() as u64)?;
                }
            }
            message.extend(part);
            let limit = self.thrift.services.core.config().limits.body_bytes;
            if message.len() > limit {
                return Err(too_large(limit));
            }
            if !matches!(read_message(&mut &message[..]), Err(ParseError::Incomplete)) {
                return Ok((message.into(), memory));
            }
        }
    }

    async fn log_in(&mut self, (name, password): (&str, &str)) -> Result<(), ServiceError> {
        let basic = format!(
            "Basic {}",
            BASE64_STANDARD.encode(format!("{name}:{password}"))
        );
        self.sender.authorization = Some(basic.into());
        self.sender.peer.record_request();
        self.holder = Some(self.thrift.log_in(&self.sender).await?.holder());
        Ok(())
    }

    /// Reads until `parse` succeeds. Returns the bytes that it has used, and their part of the node's memory for requests.
    async fn read(
        &mut self,
        parse: fn(&mut &[u8]) -> Result<(), ParseError>,
    ) -> Result<(Bytes, Option<Held>), End> {
        let services = &self.thrift.services;
        let memory = self
            .holder
            .as_ref()
            .map(|it| it.hold(Limit::RequestBytes, 0))
            .transpose()?;
        let limit = if memory.is_some() {
            services.core.config().limits.body_bytes
        } else {
            MAX_LOGIN_BYTES
        };
        loop {
            let mut rest = &self.input[..];
            match parse(&mut rest) {
                Ok(()) => {
                    // A new buffer, so that an idle connection does not keep the memory of a large request.
                    let (rest, length) = (BytesMut::from(rest), self.input.len() - rest.len());
                    return Ok((
                        std::mem::replace(&mut self.input, rest)
                            .freeze()
                            .slice(..length),
                        memory,
                    ));
                }
                Err(ParseError::Invalid(reason)) => return Err(invalid_request(reason).into()),
                Err(ParseError::Incomplete) if self.input.len() > limit => {
                    return Err(too_large(limit));
                }
                Err(ParseError::Incomplete) => {}
            }
            self.input.reserve(4 << 10);
            let read = tokio::select! {
                read = timeout(IDLE_TIMEOUT, self.connection.read_buf(&mut self.input)) => read.unwrap_or(Ok(0))?,
                () = services.core.drained() => 0,
            };
            if read == 0 {
                return Err(End::Closed);
            }
            if let Some(memory) = &memory {
                memory.grow(read as u64)?;
            }
        }
    }

    async fn write_message(&mut self, message: Vec<u8>) -> Result<(), End> {
        let bytes = match &self.layer {
            Some(layer) => layer.wrap(message).await?,
            None if self.has_sasl => frame(&message),
            None => message,
        };
        let _unsent = self
            .holder
            .as_ref()
            .map(|it| it.count_response(bytes.len()));
        self.write(&bytes).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), End> {
        let limit = self
            .thrift
            .services
            .core
            .options()
            .config
            .limits
            .stalled_reader;
        let written = timeout(limit, async {
            self.connection.write_all(bytes).await?;
            self.connection.flush().await
        });
        Ok(written.await.map_err(|_| End::Closed)??)
    }

    async fn refuse(&mut self, reason: &str) -> Result<(), End> {
        if self.has_sasl && self.holder.is_none() {
            self.write(&[&[BAD][..], &frame(reason.as_bytes())].concat())
                .await?;
        } else {
            self.write_message(
                Fields::new()
                    .bytes(TApplicationException::MESSAGE, reason)
                    .into_message(EXCEPTION, "", 0),
            )
            .await?;
        }
        self.connection.shutdown().await?;
        // The operating system would discard the answer if unread bytes were left.
        tokio::io::copy(&mut self.connection, &mut tokio::io::sink()).await?;
        Ok(())
    }
}
