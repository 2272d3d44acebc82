//! Tests of parts of the coordinator in one process. The simulation is a program of its own, because it replaces the
//! clock of its process.

mod fuzz;
mod scheduler;
