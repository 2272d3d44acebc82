//! Tables on an object store, and tables of Delta Lake and Iceberg. `tests/run slow lake` provides what they need.

mod dev;
mod formats;
mod scenarios;
