//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

impl crate::ConnectClient {
    #[deprecated(note = "use `plan_creation` and `create_planned`")]
    pub async fn create(&self, definition: &crate::Definition) -> crate::Result<()> {
        self.check_create()?;
        self.create_planned(&self.plan_creation(definition).await?).await
    }
}
