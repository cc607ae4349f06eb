//! Describes the checks that a change of the compatibility level gives up.

use logbus_model::Warning;
use logbus_registry::Compatibility;

/// Returns a warning for each kind of schema that the level `new` accepts and `old` rejects.
pub(super) fn warnings(old: Compatibility, new: Compatibility) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if old.backward && !new.backward {
        warnings.push(
            "the new level allows a schema that cannot read existing records, such as one that adds a required field: \
             consumers that upgrade to it can fail",
        );
    }
    if old.forward && !new.forward {
        warnings.push(
            "the new level allows a schema whose records earlier versions cannot read, such as one that removes a \
             required field: consumers that have not upgraded can fail",
        );
    }
    if old.transitive && !new.transitive && (new.backward || new.forward) {
        warnings.push(
            "the new level checks a schema only against the latest version, so it allows one that is incompatible with \
             earlier versions",
        );
    }
    warnings.into_iter().map(Warning::effect).collect()
}
