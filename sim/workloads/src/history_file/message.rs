//! Messages of the etcd API in JSON: their protobuf bytes as hexadecimal digits.

use data_encoding::HEXLOWER_PERMISSIVE;
use etched_testkit::{Failure, Request, Response};
use prost::Message;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sim_check::Outcome;
use tonic::Code;

/// For fields with `#[serde(with = "message")]`.
pub fn serialize<M: Message, S: Serializer>(message: &M, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&digits(message))
}

pub fn deserialize<'de, M: Message + Default, D: Deserializer<'de>>(deserializer: D) -> Result<M, D::Error> {
    decode(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

fn digits(message: &impl Message) -> String {
    HEXLOWER_PERMISSIVE.encode(&message.encode_to_vec())
}

fn decode<M: Message + Default>(digits: &str) -> Result<M, String> {
    let bytes = HEXLOWER_PERMISSIVE.decode(digits.as_bytes());
    let bytes = bytes.map_err(|_| "a message has other characters than hexadecimal digits")?;
    M::decode(bytes.as_slice()).map_err(|error| error.to_string())
}

/// A message with the name of its kind.
#[derive(Serialize, Deserialize)]
struct Named(String, String);

macro_rules! kinds {
    ($module:ident: $Enum:ident { $($Kind:ident)* }) => {
        /// For fields with `#[serde(with = "message::...")]`.
        pub mod $module {
            use super::*;

            pub fn serialize<S: Serializer>(message: &$Enum, serializer: S) -> Result<S::Ok, S::Error> {
                named(message).serialize(serializer)
            }

            pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<$Enum, D::Error> {
                of_name(&Named::deserialize(deserializer)?).map_err(D::Error::custom)
            }

            fn named(message: &$Enum) -> Named {
                match message {
                    $($Enum::$Kind(message) => {
                        Named(stringify!($Kind).to_string(), digits(message))
                    })*
                }
            }

            fn of_name(Named(kind, digits): &Named) -> Result<$Enum, String> {
                match kind.as_str() {
                    $(stringify!($Kind) => decode(digits).map($Enum::$Kind),)*
                    _ => Err(format!("there is no message {kind}")),
                }
            }
        }
    };
}

kinds! { request: Request { Range Put DeleteRange Txn Compact LeaseGrant LeaseRevoke } }
kinds! { response: Response { Range Put DeleteRange Txn Compact LeaseGrant LeaseRevoke } }

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum WireOutcome {
    Response(#[serde(with = "response")] Response),
    Failure { code: i32, text: String },
    Unknown,
}

/// For fields with `#[serde(with = "message::outcome")]`.
pub mod outcome {
    use super::*;

    pub fn serialize<S: Serializer>(outcome: &Outcome, serializer: S) -> Result<S::Ok, S::Error> {
        let wire = match outcome {
            Outcome::Response(message) => WireOutcome::Response(message.clone()),
            Outcome::Failure(failure) => {
                WireOutcome::Failure { code: failure.code as i32, text: failure.text.clone() }
            }
            Outcome::Unknown => WireOutcome::Unknown,
        };
        wire.serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Outcome, D::Error> {
        Ok(match WireOutcome::deserialize(deserializer)? {
            WireOutcome::Response(message) => Outcome::Response(message),
            WireOutcome::Failure { code, text } => Outcome::Failure(Failure::new(Code::from_i32(code), text)),
            WireOutcome::Unknown => Outcome::Unknown,
        })
    }
}
