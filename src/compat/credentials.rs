//! Credentials for both ends of a secure connection: keystores, truststores and SASL mechanisms.

pub use logbus_credentials::*;

renamed!(fn moment(seconds: i64) -> String = format_time);

pub mod aws {
    pub use logbus_credentials::aws::*;

    renamed!(use Found = CredentialSource);

    renamed!(
        fn of_process(output: &[u8])
            -> Result<(AwsKey, Option<logbus_model::TimestampMs>), String> = parse_process_output
    );
}

pub mod oauth {
    pub use logbus_credentials::oauth::*;

    renamed!(type KeyKeeper = KeyRefreshSchedule);
    renamed!(use Unreadable = JwtParseError);
}
