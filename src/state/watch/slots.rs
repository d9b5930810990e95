//! Values with small numbers, which are used again.

use std::ops::{Index, IndexMut};

#[derive(Debug)]
pub(super) struct Slots<T> {
    /// Boxed, so that growing copies little.
    values: Vec<Option<Box<T>>>,
    free: Vec<usize>,
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Slots { values: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slots<T> {
    pub fn len(&self) -> usize {
        self.values.len() - self.free.len()
    }

    pub fn insert(&mut self, value: T) -> usize {
        let number = self.free.pop().unwrap_or(self.values.len());
        if number == self.values.len() {
            self.values.push(None);
        }
        assert!(self.values[number].replace(Box::new(value)).is_none(), "a free number has no value");
        number
    }

    pub fn remove(&mut self, number: usize) -> T {
        self.free.push(number);
        *self.values[number].take().expect("a value is removed once")
    }

    pub fn get(&self, number: usize) -> Option<&T> {
        self.values.get(number)?.as_deref()
    }

    pub fn get_mut(&mut self, number: usize) -> Option<&mut T> {
        self.values.get_mut(number)?.as_deref_mut()
    }

    pub fn iter(&self) -> impl Iterator<Item = (usize, &T)> {
        self.values.iter().enumerate().filter_map(|(number, value)| Some((number, value.as_deref()?)))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (usize, &mut T)> {
        self.values.iter_mut().enumerate().filter_map(|(number, value)| Some((number, value.as_deref_mut()?)))
    }
}

impl<T> Index<usize> for Slots<T> {
    type Output = T;

    fn index(&self, number: usize) -> &T {
        self.get(number).expect("the number is in use")
    }
}

impl<T> IndexMut<usize> for Slots<T> {
    fn index_mut(&mut self, number: usize) -> &mut T {
        self.get_mut(number).expect("the number is in use")
    }
}
