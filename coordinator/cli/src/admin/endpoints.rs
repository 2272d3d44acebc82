//! `libra admin endpoints …`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    AddEndpointRequest, BlockedSession, ChangeEndpointRequest, Endpoint, ListEndpointsRequest,
    ListEndpointsResponse, ListPromisesRequest, Promise, Reachable, RemoveEndpointRequest,
};
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, call};
use super::confirm::confirm;
use super::error::AdminError;
use super::warned::Warned;
use crate::output::{Cell, Change, Fields, Page, Printable, Sink, state, watch};

#[derive(Debug, Subcommand)]
pub(super) enum EndpointsCommand {
    /// Lists the endpoints, by name.
    List(WatchArguments),
    /// Shows which promises hold on each Spark server. `libra admin doctor` says what to do about the others.
    Promises,
    /// Adds an endpoint: new sessions can be placed there at once.
    ///
    /// The cluster stores no secrets. If the endpoint needs a token or headers, first add it to
    /// `spark.remote` in the file of every node, and restart the nodes one after the other.
    Add {
        /// The connection string, such as `sc://spark:15002` or `sc://spark:443/;use_ssl=true`.
        #[arg(value_name = "CONNECTION")]
        connection: String,
        /// The most statements that run at once on this endpoint [default: the setting scheduler.slots].
        #[arg(
            long,
            value_name = "NUMBER",
            default_value = "0",
            hide_default_value = true
        )]
        slots: u32,
    },
    /// Changes how many statements run at once on an endpoint.
    Set {
        #[command(flatten)]
        endpoint: EndpointArguments,
        /// The most statements that run at once on this endpoint; 0 = the setting scheduler.slots.
        #[arg(long, value_name = "NUMBER")]
        slots: u32,
    },
    /// Places no new sessions on an endpoint, and moves those that are there to other endpoints.
    ///
    /// Queries and writes that run end on this endpoint. Sessions that would lose something stay, such as those
    /// with checkpoints.
    Drain(EndpointArguments),
    /// Places new sessions on an endpoint again.
    Undrain(EndpointArguments),
    /// Removes an endpoint that has no live sessions.
    Remove {
        #[command(flatten)]
        endpoint: EndpointArguments,
        /// Also removes an endpoint with live sessions. These sessions fail.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        sure: SureArguments,
    },
}

#[derive(Debug, Args)]
pub(super) struct EndpointArguments {
    /// The endpoint's name, such as sc://spark:15002.
    #[arg(value_name = "ENDPOINT")]
    name: String,
}

/// Runs a command for endpoints.
pub(super) async fn endpoints(
    client: &mut Client,
    sink: &Sink,
    command: EndpointsCommand,
) -> Result<(), AdminError> {
    let (name, slots, draining, done) = match command {
        EndpointsCommand::List(every) => {
            let request = ListEndpointsRequest {};
            let read = async || call!(client, "list endpoints", list_endpoints(request));
            return watch(sink, every.every, "libra admin endpoints list", read).await;
        }
        EndpointsCommand::Promises => {
            let request = ListPromisesRequest::default();
            let promises = call!(client, "list promises", list_promises(request))?.promises;
            return sink.show(&Promises { promises });
        }
        EndpointsCommand::Add { connection, slots } => {
            let request = AddEndpointRequest { connection, slots };
            let response = call!(client, "add an endpoint", add_endpoint(request))?;
            let done = if response.changed {
                "was added"
            } else {
                "was already there"
            };
            return show(sink, response.endpoint, Vec::new(), done);
        }
        EndpointsCommand::Remove {
            endpoint: EndpointArguments { name },
            force,
            sure,
        } => {
            let action = format!("remove endpoint {name}");
            let consequence = if force {
                "Its live sessions will fail, and their running statements end with an unknown \
                 outcome."
            } else {
                "No new sessions will be placed there."
            };
            confirm(sure.yes, &action, consequence)?;
            let done = format!("endpoint {name} was removed");
            let request = RemoveEndpointRequest { name, force };
            let warnings = call!(client, &action, remove_endpoint(request))?.warnings;
            return sink.show(&Change::new(
                done,
                true,
                Warned {
                    subject: (),
                    warnings,
                },
            ));
        }
        EndpointsCommand::Set { endpoint, slots } => {
            let done = match slots {
                0 => "follows the setting scheduler.slots".to_owned(),
                slots => format!("runs up to {slots} statements at once"),
            };
            (endpoint.name, Some(slots), None, done)
        }
        EndpointsCommand::Drain(EndpointArguments { name }) => {
            (name, None, Some(true), "takes no new sessions".to_owned())
        }
        EndpointsCommand::Undrain(EndpointArguments { name }) => {
            (name, None, Some(false), "takes new sessions".to_owned())
        }
    };
    let action = format!("change endpoint {name}");
    let request = ChangeEndpointRequest {
        name,
        slots,
        draining,
    };
    let response = call!(client, &action, change_endpoint(request))?;
    show(sink, response.endpoint, response.stays, &done)
}

fn show(
    sink: &Sink,
    endpoint: Option<Endpoint>,
    stays: Vec<BlockedSession>,
    done: &str,
) -> Result<(), AdminError> {
    let endpoint = endpoint.unwrap_or_default();
    let done = format!("endpoint {} {done}", endpoint.name);
    let endpoints = vec![endpoint];
    sink.show(&Change::new(
        done,
        None,
        ChangedEndpoint { endpoints, stays },
    ))
}

#[derive(Debug, Clone, Serialize)]
struct ChangedEndpoint {
    endpoints: Vec<Endpoint>,
    /// The sessions that do not leave the drained endpoint.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stays: Vec<BlockedSession>,
}

impl Printable for ChangedEndpoint {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |stays: &BlockedSession| {
            vec![
                ("STAYING SESSION", Cell::key(&stays.session_id)),
                ("WOULD LOSE", Cell::text(&stays.loses)),
                ("BECAUSE", Cell::text(&stays.reason)),
            ]
        };
        let page = Page::default().grid("", self.endpoints.iter().map(endpoint_row));
        if self.stays.is_empty() {
            return page;
        }
        page.grid("", self.stays.iter().map(row))
    }
}

#[derive(Debug, Clone, Serialize)]
struct Promises {
    promises: Vec<Promise>,
}

impl Printable for Promises {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().grid("no servers", self.promises.iter().map(promise_row))
    }
}

pub(super) fn promise_row(promise: &Promise) -> Fields {
    vec![
        ("SERVER", Cell::key(&promise.server)),
        ("PROMISE", Cell::text(&promise.promise)),
        ("STATE", state(promise.state())),
    ]
}

impl Printable for ListEndpointsResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().grid("no endpoints", self.endpoints.iter().map(endpoint_row))
    }
}

fn endpoint_row(endpoint: &Endpoint) -> Fields {
    let words = match endpoint.reachable() {
        _ if endpoint.draining => "drained",
        Reachable::No => "unreachable",
        Reachable::Yes => "up",
        Reachable::Unknown | Reachable::Unspecified => "unknown",
    };
    vec![
        ("ENDPOINT", Cell::key(&endpoint.name)),
        ("STATE", state(words)),
        ("RUNNING", Cell::number(endpoint.running)),
        ("SLOTS", Cell::number(endpoint.slots)),
        ("QUEUED", Cell::number(endpoint.queued)),
        ("SESSIONS", Cell::number(endpoint.sessions)),
    ]
}
