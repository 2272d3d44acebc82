//! Tests of the rules that apply to all commands.

pub(super) mod events;
mod levels;
mod limits;
mod renamed;
mod requests;
