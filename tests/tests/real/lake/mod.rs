//! Tables on an object store, and tables of Delta Lake and Iceberg. `tests/lake.sh` provides what they need.

mod catalogs;
mod comet;
mod dev;
mod extensions;
mod formats;
mod identity;
mod scenarios;
