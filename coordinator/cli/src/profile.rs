//! `libra profile`: shows why a statement is slow, and how to make it faster.

use chrono::{DateTime, Utc};
use libra_api::Profile;
use reqwest::Method;

use super::EXIT_FAILED;
use super::arguments::ProfileArguments;
use super::calls::{CallError, Calls, OnRefused};
use super::output::{Page, Printable, Sink};
use super::report::Failure;
use super::rest::ShowError;

/// Runs `libra profile`.
pub(super) async fn profile(arguments: ProfileArguments) -> Result<(), Failure> {
    let failure = |error: CallError| Failure::new(EXIT_FAILED, &error);
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let calls = Calls::new(&coordinators, &credential, "libra-profile", None).map_err(failure)?;
    let path = format!("/api/v1/statements/{}/profile", arguments.job);
    let request = || calls.request(Method::GET, &path);
    let profile = calls.json("reading the profile", OnRefused::Fail, request);
    let profile: Profile = profile.await.map_err(failure)?;
    Ok(Sink::new(arguments.output).show::<ShowError>(&profile)?)
}

impl Printable for Profile {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        self.summary().into_iter().fold(Page::default(), Page::line)
    }
}
