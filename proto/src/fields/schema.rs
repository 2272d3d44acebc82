//! The OpenAPI schemas of a table of fields.

use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{
    AdditionalProperties, ArrayBuilder, KnownFormat, ObjectBuilder, Schema, SchemaFormat,
    SchemaType, Type,
};

use super::kind::{MAX_DELAY_SECONDS, MAX_DURATION, MAX_NAME_CHARS, MAX_NAMES, MIN_DURATION};
use super::{Field, FieldTable, IfMissing, Kind};

/// The schema of the body of a `PUT`, or of a `PATCH`.
pub fn request_schema<M: FieldTable>(is_put: bool) -> RefOr<Schema> {
    let mut object =
        ObjectBuilder::new().additional_properties(Some(AdditionalProperties::FreeForm(false)));
    for field in M::FIELDS {
        let is_required = is_put && field.if_missing == IfMissing::Refuse;
        let default = field.default_in_words();
        let note = match (field.if_missing, is_put) {
            (IfMissing::Reset, true) => format!(" Default: {default}."),
            (IfMissing::Reset, false) => format!(" `null` sets the default: {default}."),
            (IfMissing::Keep, true) => " If missing, the value stays as it is.".to_owned(),
            _ => String::new(),
        };
        object = object.property(field.name, property(field, &note, !is_required));
        if is_required {
            object = object.required(field.name);
        }
    }
    object.into()
}

/// The schema of the settings in a response.
pub(super) fn response_schema<M: FieldTable>() -> RefOr<Schema> {
    let mut object = ObjectBuilder::new();
    for field in M::FIELDS {
        let note = field
            .kind
            .without_value()
            .map(|it| format!(" Missing = {it}."));
        // A pool shows its Spark settings only to some callers.
        let may_be_hidden = field.kind == Kind::SparkConfig && field.if_missing == IfMissing::Keep;
        if note.is_none() && !may_be_hidden {
            object = object.required(field.name);
        }
        let mut schema = property(field, &note.unwrap_or_default(), false);
        // Responses have no maximum, because a value derived from other settings can exceed that of requests.
        if let Schema::Object(schema) = &mut schema {
            schema.maximum = None;
        }
        object = object.property(field.name, schema);
    }
    object.into()
}

fn property<M>(field: &Field<M>, note: &str, is_nullable: bool) -> Schema {
    let description = Some(format!("{}.{note}", field.help));
    let types = |main| match is_nullable {
        true => SchemaType::from_iter([main, Type::Null]),
        false => SchemaType::from(main),
    };
    let of = |main| ObjectBuilder::new().schema_type(types(main));
    // Without a format, generated clients would use 32-bit numbers.
    let numeric = |main, format| of(main).format(Some(SchemaFormat::KnownFormat(format)));
    let whole = |min: u64, max: u64| {
        numeric(Type::Integer, KnownFormat::Int64)
            .minimum(Some(min))
            .maximum(Some(max))
    };
    let number = |min: f64, max: f64| {
        numeric(Type::Number, KnownFormat::Double)
            .minimum(Some(min))
            .maximum(Some(max))
    };
    let string = ObjectBuilder::new().schema_type(Type::String);
    let schema = match field.kind {
        Kind::Whole { min, max } => whole(min, max),
        Kind::Limit { max } | Kind::ByteLimit { max } => whole(1, max),
        Kind::Delay => number(0.0, MAX_DELAY_SECONDS),
        Kind::Duration => number(MIN_DURATION, MAX_DURATION),
        Kind::DurationOrZero => number(0.0, MAX_DURATION),
        Kind::Flag => of(Type::Boolean),
        Kind::Choice(words) => of(Type::String).pattern(Some(format!("^({})$", words.join("|")))),
        Kind::ServerGroup => of(Type::String).pattern(Some("^[a-z][a-z0-9-]{0,23}$")),
        Kind::SparkConfig => ObjectBuilder::new().additional_properties(Some(string)),
        Kind::Names => {
            let name = string.pattern(Some(format!(
                r"^[^\x00-\x1f\x7f-\x9f]{{1,{MAX_NAME_CHARS}}}$"
            )));
            let list = ArrayBuilder::new()
                .schema_type(types(Type::Array))
                .items(name);
            return list
                .max_items(Some(MAX_NAMES))
                .description(description)
                .build()
                .into();
        }
    };
    schema.description(description).build().into()
}
