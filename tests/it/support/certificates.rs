//! Creates certificates with `openssl`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use logbus_credentials::format_time;
use logbus_model::TimestampMs;

/// The config file for `openssl ca`.
const CA_CONFIG: &str = "[ca]\ndefault_ca=own\n[own]\ndatabase=index.txt\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\n\
                         policy=any\nx509_extensions=names\n[any]\ncommonName=supplied\n[names]\n\
                         subjectAltName=DNS:localhost\n[req]\ndistinguished_name=dn\n[dn]\n";

/// Creates a keystore with a self-signed certificate for `localhost` that is 100 days old and expires in `days` days.
/// The certificate alone is in `short.crt`. Returns `None` without `openssl`.
pub fn certificate(directory: &Path, days: i64) -> Option<PathBuf> {
    let run = |words: &str| {
        let made = Command::new("openssl").args(words.split(' ')).current_dir(directory).output().ok()?;
        assert!(made.status.success(), "{words}\n{}", String::from_utf8_lossy(&made.stderr));
        Some(())
    };
    let day = |days: i64| {
        let seconds = TimestampMs::now().0 / 1000 + days * 24 * 3600;
        format_time(seconds).replace(['-', ' ', ':'], "")
    };
    fs::write(directory.join("ca.cnf"), CA_CONFIG).unwrap();
    fs::write(directory.join("index.txt"), "").unwrap();
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout short.key";
    run(&format!("req -config ca.cnf -new {key} -subj /CN=short -out short.csr"))?;
    let (from, to) = (day(-100), day(days));
    run(&format!(
        "ca -batch -config ca.cnf -selfsign -keyfile short.key -in short.csr -out short.crt -notext -create_serial \
         -startdate {from} -enddate {to}"
    ))?;
    let text = ["short.key", "short.crt"].map(|name| fs::read_to_string(directory.join(name)).unwrap()).concat();
    fs::write(directory.join("short.pem"), text).unwrap();
    Some(directory.join("short.pem"))
}
