use super::*;

#[test]
fn safety_check_names_round_trip() {
    for safety in Safety::ALL {
        assert_eq!(Safety::from_name(safety.name()), Some(safety));
    }
    assert_eq!(Safety::from_name("epoch_check"), None);
}

#[test]
fn a_comma_separated_list_parses_only_if_every_name_is_known() {
    use Safety::{EpochCheck, SlotCheck};
    let cases: [(&str, Option<&[Safety]>); 8] = [
        ("", Some(&[])),
        (" , ", Some(&[])),
        ("epoch-check", Some(&[EpochCheck])),
        ("epoch-check,slot-check", Some(&[EpochCheck, SlotCheck])),
        (
            " slot-check , epoch-check ,",
            Some(&[SlotCheck, EpochCheck]),
        ),
        ("Epoch-Check", None),
        ("epoch-check,everything", None),
        ("epoch-check slot-check", None),
    ];
    for (names, expected) in cases {
        assert_eq!(parse(names).ok().as_deref(), expected, "{names:?}");
    }
}

#[test]
fn the_error_for_an_unknown_name_lists_the_valid_names() {
    let refusal = parse("epoch-check,everything").unwrap_err().to_string();
    assert!(
        refusal.contains("SAFETY_OFF names `everything`"),
        "{refusal}"
    );
    for safety in Safety::ALL {
        assert!(refusal.contains(safety.name()), "{refusal}");
    }
}

#[test]
fn turning_off_one_safety_check_leaves_the_others_unchanged() {
    for (taken, safety) in Safety::ALL.into_iter().enumerate() {
        for (place, other) in Safety::ALL.into_iter().enumerate() {
            assert_eq!(is_off(other), place < taken, "{other:?} before {safety:?}");
        }
        turn_off(&[safety]);
        assert!(is_off(safety));
    }
}
