//! `#[derive(Section)]` for `libra-config`: a field of a struct is the only declaration of its configuration key.

use darling::ast::Data;
use darling::{Error, FromDeriveInput, FromField, FromMeta, Result};
use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, Expr, Ident, Type};

/// Adds the function `keys`, which returns a `Declaration` for each field.
///
/// The struct has `#[key(prefix = "libra.limits")]`. Each field has a `#[key(…)]` with the options of [`Field`]. The
/// first paragraph of the field's doc comment is the key's documentation for users.
#[proc_macro_derive(Section, attributes(key))]
pub fn derive_section(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let section = Section::from_derive_input(&syn::parse_macro_input!(input));
    let code = section.and_then(Section::expand);
    code.unwrap_or_else(Error::write_errors).into()
}

#[derive(FromDeriveInput)]
#[darling(attributes(key), supports(struct_named))]
struct Section {
    ident: Ident,
    data: Data<(), Field>,
    prefix: String,
}

#[derive(FromField)]
#[darling(attributes(key), forward_attrs(doc))]
struct Field {
    ident: Option<Ident>,
    ty: Type,
    attrs: Vec<Attribute>,
    /// The key's name after the prefix. Default: the field's name in kebab case.
    name: Option<String>,
    /// The whole path, for a key that does not have the struct's prefix.
    path: Option<String>,
    /// The default, as it would be written in a file.
    default: Option<String>,
    #[darling(flatten)]
    kind: Kind,
}

/// Each field has exactly one of these options. An expression is the argument of the constructor of `Bind` that has
/// the option's name.
#[derive(FromMeta)]
enum Kind {
    One(Expr),
    List(Expr),
    Map(Expr),
    Lists(Expr),
    /// The field is a struct with keys of its own.
    Section,
    /// The field has no key, or `keys.rs` declares it.
    Skip,
}

impl Section {
    fn expand(self) -> Result<TokenStream> {
        let fields = self.data.take_struct().into_iter().flatten();
        let statements = fields.map(|field| field.expand(&self.prefix));
        let statements: TokenStream = statements.collect::<Result<_>>()?;
        let ident = self.ident;
        Ok(quote! {
            impl #ident {
                pub(crate) fn keys() -> Vec<crate::declaration::Declaration<Self>> {
                    use crate::declaration::{Bind, Declaration};
                    let mut keys = Vec::new();
                    #statements
                    keys
                }
            }
        })
    }
}

impl Field {
    /// Returns a statement that adds the keys of this field to `keys`.
    fn expand(&self, prefix: &str) -> Result<TokenStream> {
        let Self { ident, ty, .. } = self;
        let field = quote!(|section: &mut Self| &mut section.#ident);
        let bind = match &self.kind {
            Kind::One(parse) => quote!(Bind::<#ty>::one(#parse)),
            Kind::List(parse) => quote!(Bind::<#ty>::list(#parse)),
            Kind::Map(insert) => quote!(Bind::<#ty>::map(#insert)),
            Kind::Lists(insert) => quote!(Bind::<#ty>::lists(#insert)),
            Kind::Section => {
                return Ok(
                    quote!(keys.extend(#ty::keys().into_iter().map(|key| key.within(#field)));),
                );
            }
            Kind::Skip => return Ok(quote!()),
        };
        let kebab = quote!(#ident).to_string().replace('_', "-");
        let name = self.name.as_ref().unwrap_or(&kebab);
        let path = self.path.clone().unwrap_or(format!("{prefix}.{name}"));
        let default = self
            .default
            .as_ref()
            .map_or(quote!(None), |text| quote!(Some(#text)));
        let doc = self.summary()?;
        Ok(quote!(keys.push(Declaration::new(#path, #default, #doc, #bind).within(#field));))
    }

    /// The first paragraph of the doc comment, in one line and without the final period.
    fn summary(&self) -> Result<String> {
        let lines = self.attrs.iter().map(|doc| String::from_meta(&doc.meta));
        let lines: Vec<_> = lines.collect::<Result<_>>()?;
        let paragraph: String = lines
            .into_iter()
            .take_while(|line| !line.is_empty())
            .collect();
        let summary = paragraph.trim().strip_suffix('.').map(str::to_owned);
        summary.ok_or_else(|| {
            Error::custom("a key needs a doc comment that ends with a period")
                .with_span(&self.ident)
        })
    }
}
