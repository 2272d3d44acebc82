//! `deploy/docs/errors.md`. `tests/checks/reference.py` compares its error classes with the sources.

use libra_middleware::status_code;
use libra_proto::types::ErrorClass;
use libra_service::ErrorCode;

use super::{check_page, read, sentence, table};

const PAGE: &str = "deploy/docs/errors.md";

#[test]
fn the_error_reference_has_every_code() {
    let mut codes = ErrorCode::ALL.to_vec();
    codes.sort_by_key(|code| code.kind().name);
    let rows = codes.into_iter().map(|code| {
        let kind = code.kind();
        let mut advice = sentence(kind.next_step);
        advice[..1].make_ascii_uppercase();
        [
            format!("`{}`", kind.name),
            kind.status.to_string(),
            format!("{:?}", status_code(code)),
            sentence(kind.title),
            advice,
        ]
    });
    let header = ["Code", "HTTP", "gRPC", "Meaning", "What to do"];
    check_page(PAGE, &[("codes", table(header, rows))]);
}

#[test]
fn every_error_code_has_advice_that_does_not_repeat_its_title() {
    for kind in ErrorCode::ALL.iter().map(|code| code.kind()) {
        let advice = kind.next_step.to_lowercase();
        let is_repetition = advice.contains(&kind.title.to_lowercase());
        assert!(!advice.is_empty() && !is_repetition, "{kind:?}");
    }
}

#[test]
fn the_error_reference_has_the_sqlstate_of_every_class() {
    let page = read(PAGE);
    for class in ErrorClass::ALL {
        let row = format!("| `{}` | {} |", class.name(), class.sql_state());
        assert!(page.contains(&row), "{PAGE} lacks the row {row}");
    }
}
