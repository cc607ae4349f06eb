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
    pub fn name(&self) -> Option<String> {
        todo!()
    }
    pub fn resolved(&self) -> String {
        todo!()
    }
    pub fn decode(&self, payload: &[u8], style: JsonStyle, json: &mut Vec<u8>) -> Result<(), DataError> {
        todo!()
    }
    pub fn encode(&self, value: &Value, style: JsonStyle, payload: &mut Vec<u8>) -> Result<(), DataError> {
        todo!()
    }
}
