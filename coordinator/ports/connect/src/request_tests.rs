use super::super::wire::put_varint;
use super::super::wire::tests::with_random_bytes;
use super::*;

const METHODS: [(&str, Method); 12] = [
    ("ExecutePlan", Method::ExecutePlan),
    ("AnalyzePlan", Method::AnalyzePlan),
    ("Config", Method::Config),
    ("AddArtifacts", Method::AddArtifacts),
    ("ArtifactStatus", Method::ArtifactStatus),
    ("Interrupt", Method::Interrupt),
    ("ReattachExecute", Method::ReattachExecute),
    ("ReleaseExecute", Method::ReleaseExecute),
    ("ReleaseSession", Method::ReleaseSession),
    ("FetchErrorDetails", Method::FetchErrorDetails),
    ("CloneSession", Method::CloneSession),
    ("GetStatus", Method::GetStatus),
];

const ANN: SparkUser<'_> = SparkUser {
    user_id: "ann",
    user_name: "Ann",
};

const BOTH: Defaults<'_> = Defaults {
    moved_to: None,
    server_session_id: Some("seen"),
    operation_id: Some("op"),
};

fn bytes(fields: &[(u32, &[u8])]) -> Vec<u8> {
    let mut message = Vec::new();
    for (number, value) in fields {
        put_bytes(&mut message, *number, value);
    }
    message
}

fn with_ann(method: Method, old: Vec<u8>, defaults: &Defaults<'_>) -> Vec<u8> {
    let parts = replace_user(method, &Bytes::from(old), &ANN, defaults);
    parts.unwrap().concat()
}

#[test]
fn only_full_grpc_paths_parse_to_a_method() {
    for (name, method) in METHODS {
        assert_eq!(Method::parse(&format!("{SERVICE}{name}")), Some(method));
    }
    for path in ["", "/", SERVICE, "ExecutePlan", "/x/ExecutePlan"] {
        assert_eq!(Method::parse(path), None, "{path}");
    }
}

#[test]
fn the_last_value_of_a_duplicate_field_wins() {
    let user = bytes(&[(1, b"eve"), (2, b"Eve"), (1, b"bob")]);
    let message = bytes(&[
        (1, b"old"),
        (2, &user),
        (8, b"seen"),
        (1, b"new"),
        (2, &bytes(&[(2, b"Bob")])),
        (6, b"op"),
    ]);
    let ids = RequestIds::read(Method::ExecutePlan, &message).unwrap();
    let expected = RequestIds {
        session_id: "new".to_owned(),
        user_id: "bob".to_owned(),
        server_session_id: Some("seen".to_owned()),
        operation_id: Some("op".to_owned()),
    };
    assert_eq!(ids, expected);
}

#[test]
fn empty_or_wrongly_typed_fields_are_treated_as_absent() {
    let mut message = bytes(&[(8, b""), (6, b"")]);
    put_varint(&mut message, 1, 7);
    put_varint(&mut message, 2, 7);
    let ids = RequestIds::read(Method::ExecutePlan, &message);
    assert_eq!(ids, Ok(RequestIds::default()));
    let not_text = bytes(&[(1, &[0xff])]);
    assert_eq!(RequestIds::read(Method::Config, &not_text), Err(Malformed));
}

#[test]
fn replacing_the_user_preserves_the_other_request_fields() {
    let old = bytes(&[(1, b"eve"), (999, b"x"), (3, b"?")]);
    let more = bytes(&[(999, b"y"), (2, b"Eve")]);
    let message = bytes(&[
        (2, &old),
        (1, b"id"),
        (3, b"plan"),
        (2, &more),
        (77, b"new"),
    ]);
    let context = bytes(&[(1, b"ann"), (2, b"Ann"), (999, b"x"), (999, b"y")]);
    let expected = bytes(&[(1, b"id"), (3, b"plan"), (77, b"new"), (2, &context)]);
    let new = with_ann(Method::ExecutePlan, message, &Defaults::default());
    assert_eq!(new, expected);
}

#[test]
fn default_ids_are_added_only_when_missing() {
    let sent_ids = |method: Method, fields: &[(u32, &[u8])]| {
        let new = with_ann(method, bytes(fields), &BOTH);
        let ids = RequestIds::read(method, &new).unwrap();
        (ids.server_session_id, ids.operation_id)
    };
    let some = |text: &str| Some(text.to_owned());
    let execute = Method::ExecutePlan;
    assert_eq!(sent_ids(execute, &[]), (some("seen"), some("op")));
    let empty: [(u32, &[u8]); 2] = [(8, b""), (6, b"")];
    assert_eq!(sent_ids(execute, &empty), (some("seen"), some("op")));
    let own: [(u32, &[u8]); 2] = [(8, b"a"), (6, b"b")];
    assert_eq!(sent_ids(execute, &own), (some("a"), some("b")));
    for (_, method) in METHODS {
        let server_session_id = some("seen").filter(|_| method != Method::ReleaseSession);
        let operation = some("op").filter(|_| method == execute);
        assert_eq!(
            sent_ids(method, &[]),
            (server_session_id, operation),
            "{method:?}"
        );
    }
}

#[test]
fn replacing_the_user_does_not_copy_the_other_fields() {
    let message = bytes(&[(1, b"id"), (2, b""), (3, &[7; 1000])]);
    let message = Bytes::from(message);
    let parts = replace_user(Method::ExecutePlan, &message, &ANN, &BOTH).unwrap();
    assert_eq!(parts.len(), 3);
    assert_eq!(parts[0].as_ptr(), message.as_ptr());
    assert_eq!(parts[1].as_ptr(), message[6..].as_ptr());
}

#[test]
fn a_request_with_too_many_user_contexts_is_rejected() {
    let message = |contexts: usize| Bytes::from(bytes(&vec![(2, b"" as &[u8]); contexts]));
    let replace_user = |message| replace_user(Method::Config, &message, &ANN, &BOTH);
    assert!(replace_user(message(MAX_PARTS)).is_ok());
    assert_eq!(replace_user(message(MAX_PARTS + 1)), Err(Malformed));
}

#[test]
fn arbitrary_bytes_cannot_override_the_authenticated_user() {
    with_random_bytes(|bytes| {
        for (_, method) in METHODS {
            let parts = replace_user(method, &Bytes::copy_from_slice(bytes), &ANN, &BOTH);
            let Ok(parts) = parts else { continue };
            let ids = RequestIds::read(method, &parts.concat()).unwrap();
            assert_eq!(ids.user_id, "ann");
        }
    });
}
