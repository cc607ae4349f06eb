//! The macro with which the `compat` modules keep the names of earlier releases.

/// Declares a deprecated name for the type, module or function after the `=`.
///
/// A module's path is relative to the caller. A method spells out the type of its receiver, as in `self: &Self`.
#[doc(hidden)]
#[macro_export]
macro_rules! renamed {
    (type $old:ident $(<$parameter:tt>)? = $new:ty) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub type $old $(<$parameter>)? = $new;
    };
    (use $old:ident = $new:path) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub use $new as $old;
    };
    (mod $old:ident = $($new:ident)::+) => {
        #[deprecated = concat!("use `", stringify!($($new)::+), "`")]
        pub mod $old {
            pub use super::$($new)::+::*;
        }
    };
    (fn $old:ident($($name:ident: $type:ty),* $(,)?) $(-> $result:ty)? = $new:path) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub fn $old($($name: $type),*) $(-> $result)? {
            $new($($name),*)
        }
    };
    (const fn $old:ident($($name:ident: $type:ty),* $(,)?) $(-> $result:ty)? = $new:path) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub const fn $old($($name: $type),*) $(-> $result)? {
            $new($($name),*)
        }
    };
    (async fn $old:ident($($name:ident: $type:ty),* $(,)?) $(-> $result:ty)? = $new:path) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub async fn $old($($name: $type),*) $(-> $result)? {
            $new($($name),*).await
        }
    };
}
