//! Plays the steps of a script and judges their expectations, in the same way for simulated and for real members.

mod attempt;
mod player;
mod question;
mod stage;

pub(crate) use player::Player;
pub(crate) use question::{Answer, Order, Question, renew, status};
pub(crate) use stage::Stage;
