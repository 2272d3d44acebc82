//! The usual mistakes with Kerberos, and their remedies.

use std::fmt;

/// Why a call has failed. Its `Display` has the problem and the remedy, and nothing that a stranger must not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cause {
    NoLibrary,
    UnreadableKeytab,
    ServiceNotInKeytab,
    OldKeytab,
    OldTicket,
    UnknownPrincipal,
    ClockSkew,
    Expired,
    NoTicket,
    NoKdc,
    NotKerberos,
    Other,
}

/// Parts of MIT's messages; the first match counts. Its numbers are of no use here: it has one for all mistakes in a
/// keytab, and replaces them inside SPNEGO. The messages are in English, because Libra never sets a locale.
const PHRASES: [(&str, Cause); 21] = [
    ("ticket is likely out of date", Cause::OldTicket),
    ("keytab is likely out of date", Cause::OldKeytab),
    ("found in keytab but", Cause::OldKeytab),
    ("Preauthentication failed", Cause::OldKeytab),
    ("Password incorrect", Cause::OldKeytab),
    ("Decrypt integrity check failed", Cause::OldKeytab),
    ("not found in keytab", Cause::ServiceNotInKeytab),
    ("not found in Kerberos database", Cause::UnknownPrincipal),
    ("is nonexistent or empty", Cause::UnreadableKeytab),
    ("Key table file", Cause::UnreadableKeytab),
    ("Clock skew", Cause::ClockSkew),
    ("Ticket not yet valid", Cause::ClockSkew),
    ("Ticket expired", Cause::Expired),
    ("credential has expired", Cause::Expired),
    ("No Kerberos credentials", Cause::NoTicket),
    ("Cannot contact any KDC", Cause::NoKdc),
    ("Cannot find KDC", Cause::NoKdc),
    ("Cannot resolve network address", Cause::NoKdc),
    ("Invalid token", Cause::NotKerberos),
    ("unsupported mechanism", Cause::NotKerberos),
    ("ASN.1", Cause::NotKerberos),
];

impl Cause {
    /// What is wrong, and what to do about it.
    pub fn problem_and_remedy(self) -> (&'static str, &'static str) {
        match self {
            Self::NoLibrary => (
                "the Kerberos library libgssapi_krb5.so.2 cannot be loaded",
                "install MIT Kerberos 1.18 or later: the package libgssapi-krb5-2 on Debian, krb5-libs on Red Hat",
            ),
            Self::UnreadableKeytab => (
                "the coordinator cannot read its keytab",
                "set libra.security.kerberos.keytab to a keytab that the node's user may read",
            ),
            Self::ServiceNotInKeytab => (
                "the coordinator's keytab has no key for the ticket's service principal",
                "correct the client's host name or `principal=`, or add that principal to the keytab",
            ),
            Self::OldKeytab => (
                "the coordinator's keytab has an old key version",
                "export the current keys to the keytab of each node. No restart is needed",
            ),
            Self::OldTicket => (
                "the ticket is for an old key version, which the coordinator's keytab no longer has",
                "run kinit again",
            ),
            Self::UnknownPrincipal => (
                "the KDC does not know the principal",
                "correct its name, or create it in the KDC",
            ),
            Self::ClockSkew => (
                "the clocks differ by more than Kerberos allows",
                "synchronize the clocks of the client, coordinator and KDC, for example with NTP",
            ),
            Self::Expired => ("the ticket has expired", "run kinit again"),
            Self::NoTicket => ("there is no Kerberos ticket", "run kinit"),
            Self::NoKdc => (
                "no KDC answers",
                "start the KDC, and check the network and `kdc` in krb5.conf",
            ),
            Self::NotKerberos => (
                "the client sent no Kerberos ticket, or an anonymous one",
                "run kinit, and use the host name from the coordinator's principal. Libra does not support NTLM",
            ),
            Self::Other => (
                "Kerberos has failed",
                "set KRB5_TRACE to a file path to get a trace from the Kerberos library",
            ),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (problem, remedy) = self.problem_and_remedy();
        write!(f, "{problem}: {remedy}")
    }
}

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    pub cause: Cause,
    /// The library's words. They can name files and principals, but no key.
    pub detail: String,
}

impl Error {
    pub fn new(cause: Cause, detail: impl ToString) -> Self {
        let detail = detail.to_string();
        Self { cause, detail }
    }

    pub(crate) fn of_library(detail: String) -> Self {
        let known = PHRASES.iter().find(|(it, _)| detail.contains(it));
        let cause = known.map_or(Cause::Other, |(_, cause)| *cause);
        Self { cause, detail }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (problem, remedy) = self.cause.problem_and_remedy();
        write!(f, "{problem} ({}): {remedy}", self.detail)
    }
}

impl std::error::Error for Error {}
