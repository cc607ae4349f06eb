#![allow(unused, clippy::todo)]
use crate::{DataError, Dependency, Incompatibility, InvalidSchema, JsonStyle};
use serde_json::Value;
#[derive(Debug)]
pub struct Schema;
impl Schema {
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Schema, InvalidSchema> {
        todo!()
    }
    pub fn canonical(&self) -> String {
        todo!()
    }
    pub fn normalized(&self) -> String {
        todo!()
    }
    pub fn incompatibilities(&self, writer: &Schema) -> Vec<Incompatibility> {
        todo!()
    }
    pub fn from_descriptor_set(bytes: &[u8]) -> Result<Schema, InvalidSchema> {
        todo!()
    }
    pub fn name(&self, message: &[u32]) -> Option<String> {
        todo!()
    }
    pub fn find_message(&self, name: &str) -> Option<Vec<u32>> {
        todo!()
    }
    pub fn serialized(&self) -> String {
        todo!()
    }
    pub fn decode(
        &self,
        payload: &[u8],
        message: &[u32],
        style: JsonStyle,
        json: &mut Vec<u8>,
    ) -> Result<(), DataError> {
        todo!()
    }
    pub fn encode(&self, value: &Value, message: &[u32], payload: &mut Vec<u8>) -> Result<(), DataError> {
        todo!()
    }
}
