//! The declaration of a configuration key. `#[derive(Section)]` makes one from each field of a struct.

use super::parse::Allowed;

/// A key whose value is stored in a `T`.
pub struct Declaration<T> {
    /// The path of the key, such as `libra.node.data-dir`.
    pub path: &'static str,
    /// The default, as it would be written in a file. `None` = no default.
    pub default: Option<&'static str>,
    /// Documentation for users. Names the unit of the value if the path does not.
    pub doc: &'static str,
    pub(super) bind: Bind<T>,
}

/// The kind of value that a key takes, with the function that parses the value and stores it in a `T`.
pub(super) enum Bind<T> {
    One(Store<T, str>),
    List(Store<T, [String]>),
    Map(Insert<T, str>),
    /// A map of lists.
    Lists(Insert<T, [String]>),
}

/// Whether a value was stored. If not, the error describes the allowed values.
pub(super) type Stored = Result<(), Allowed>;
/// Replaces a whole value.
type Store<T, Value> = Box<dyn Fn(&mut T, &Value) -> Stored + Send + Sync>;
/// Adds one entry, with its name and value, to a map. So the maps of several sources are merged.
type Insert<T, Value> = Box<dyn Fn(&mut T, &str, &Value) -> Stored + Send + Sync>;

impl<T: 'static> Bind<T> {
    pub(super) fn one(parse: impl Fn(&str) -> Result<T, Allowed> + Send + Sync + 'static) -> Self {
        Self::One(Box::new(move |field, text| {
            parse(text).map(|value| *field = value)
        }))
    }

    pub(super) fn list(parse: fn(&[String]) -> Result<T, Allowed>) -> Self {
        Self::List(Box::new(move |field, items| {
            parse(items).map(|value| *field = value)
        }))
    }

    pub(super) fn map(insert: fn(&mut T, &str, &str) -> Stored) -> Self {
        Self::Map(Box::new(insert))
    }

    pub(super) fn lists(insert: fn(&mut T, &str, &[String]) -> Stored) -> Self {
        Self::Lists(Box::new(insert))
    }
}

impl<T: 'static> Declaration<T> {
    pub(super) fn new(
        path: &'static str,
        default: Option<&'static str>,
        doc: &'static str,
        bind: Bind<T>,
    ) -> Self {
        Self {
            path,
            default,
            doc,
            bind,
        }
    }

    /// Returns the same key for a struct that has the `T` in `field`.
    pub(super) fn within<S: 'static>(self, field: fn(&mut S) -> &mut T) -> Declaration<S> {
        let bind = match self.bind {
            Bind::One(store) => Bind::One(Box::new(move |s, text| store(field(s), text))),
            Bind::List(store) => Bind::List(Box::new(move |s, items| store(field(s), items))),
            Bind::Map(insert) => {
                Bind::Map(Box::new(move |s, name, text| insert(field(s), name, text)))
            }
            Bind::Lists(insert) => Bind::Lists(Box::new(move |s, name, items| {
                insert(field(s), name, items)
            })),
        };
        Declaration::new(self.path, self.default, self.doc, bind)
    }
}
