use super::*;

#[test]
fn parses_password_with_optional_iterations() {
    let read = |text| credential(ScramMechanism::Sha256, text);
    assert_eq!(read("password=p,q=r"), Ok((4096, "p,q=r")));
    assert_eq!(read("iterations=8192,password="), Ok((8192, "")));
    assert_eq!(read("iterations=-1,password=p"), Ok((4096, "p")));
    assert_eq!(
        read("iterations=100,password=p").unwrap_err(),
        "Iterations 100 is less than the minimum 4096 required for SCRAM-SHA-256"
    );
    assert_eq!(read("pw=p").unwrap_err(), "Invalid credential property SCRAM_SHA_256=pw=p");
    assert_eq!(read("iterations=,password=p").unwrap_err(), "For input string: \"\"");
}

#[test]
fn type_without_name_matches_all_entities() {
    let plan =
        Plan { types: vec!["users".into(), "clients".into()], names: vec!["u".into()], all: false, changes: None };
    let expected = [(EntityType::User, Filter::Named("u".into())), (EntityType::ClientId, Filter::Any)];
    assert_eq!(filters(&plan).unwrap(), expected);
}
