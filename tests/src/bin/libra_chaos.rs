//! `libra-chaos SCENARIO`. The code is in the library, so that it is compiled once for this program and the tests.

fn main() -> anyhow::Result<std::process::ExitCode> {
    libra_tests::scenarios::main()
}
