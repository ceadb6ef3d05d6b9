//! Lists in values: a count, a byte length and the encoded items. Iteration copies nothing.

use std::marker::PhantomData;

use crate::{Field, Input, KeyForm, Malformed, Out};

/// A list that borrows its encoded items.
#[derive(Clone, Copy, Debug)]
pub struct List<'a, T> {
    bytes: &'a [u8],
    count: u32,
    item: PhantomData<T>,
}

impl<T> PartialEq for List<'_, T> {
    fn eq(&self, other: &Self) -> bool {
        self.count == other.count && self.bytes == other.bytes
    }
}

impl<'a, T: Field<'a>> List<'a, T> {
    /// An empty list.
    pub const EMPTY: Self = Self { bytes: &[], count: 0, item: PhantomData };

    /// Decodes a list whose items were looked through before.
    ///
    /// # Errors
    /// [`Malformed`] when the input ends before the end of the list.
    pub fn take_again(input: &mut Input<'a>) -> Result<Self, Malformed> {
        let count = u32::try_from(input.take_unsigned()?).map_err(|_| input.malformed("a list's count"))?;
        Ok(Self { bytes: input.take_bytes()?, count, item: PhantomData })
    }

    /// How many items there are.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Iterates over the items, which were validated when the list was decoded.
    pub fn iter(&self) -> impl Iterator<Item = T> + use<'a, T> {
        let mut input = Input::new(self.bytes);
        (0..self.count).map_while(move |_| T::take(&mut input).ok())
    }
}

impl<'a, T: Field<'a>> Field<'a> for List<'a, T> {
    const EXPECTED: &'static str = "a list";
    const SHAPE: crate::Shape = T::SHAPE;

    fn put<O: Out>(&self, out: &mut O) {
        out.put_unsigned(u64::from(self.count));
        out.put_bytes(self.bytes);
    }

    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        let list = Self::take_again(input)?;
        let mut items = Input::new(list.bytes);
        for _ in 0..list.count {
            T::take(&mut items)?;
        }
        if !items.is_empty() {
            return Err(items.malformed("the end of a list"));
        }
        Ok(list)
    }

    fn skip(input: &mut Input<'a>) -> Result<(), Malformed> {
        input.take_unsigned()?;
        input.take_bytes().map(|_| ())
    }

    fn print(&self, out: &mut String) {
        self.print_keys(KeyForm::Numbers, out);
    }

    fn print_keys(&self, form: KeyForm, out: &mut String) {
        out.push('[');
        for (index, item) in self.iter().enumerate() {
            if index > 0 {
                out.push(',');
            }
            item.print_keys(form, out);
        }
        out.push(']');
    }

    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        let Some(items) = json.as_array() else { return false };
        let mut bytes = Vec::new();
        let all = items.iter().all(|item| T::put_json(item, &mut bytes));
        if all {
            out.put_unsigned(items.len() as u64);
            out.put_bytes(&bytes);
        }
        all
    }
}

impl<'a, T: crate::value::Value<'a>> List<'a, T> {
    /// The encodings of the items.
    pub fn encoded_values(self) -> impl Iterator<Item = &'a [u8]> {
        let mut rest = self.bytes;
        std::iter::from_fn(move || {
            let (length, after) = rest.split_first_chunk()?;
            let value;
            (value, rest) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            Some(value)
        })
        .take(self.count as usize)
    }
}

/// Appends an encoded value as a field of another value.
pub fn put_nested<O: Out>(value: &[u8], out: &mut O) {
    out.put(&(value.len() as u32).to_le_bytes());
    out.put(value);
}

/// A reusable buffer that builds a [`List`].
#[derive(Default, Debug)]
pub struct ListBuffer {
    bytes: Vec<u8>,
    count: u32,
}

impl ListBuffer {
    /// Removes all items and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.count = 0;
    }

    /// Appends an item. All items of a list have the same type.
    pub fn push<'a, T: Field<'a>>(&mut self, item: &T) {
        item.put(&mut self.bytes);
        self.count += 1;
    }

    /// Appends several items.
    pub fn extend<'a, T: Field<'a>>(&mut self, items: impl IntoIterator<Item = T>) {
        items.into_iter().for_each(|item| self.push(&item));
    }

    /// Appends an item that is a value and encoded already.
    pub fn push_encoded(&mut self, value: &[u8]) {
        put_nested(value, &mut self.bytes);
        self.count += 1;
    }

    /// How many items there are.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The size of the encoded items, bytes.
    pub fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    /// Removes the last items, down to `count` items that take `byte_count` bytes.
    pub fn truncate(&mut self, count: usize, byte_count: usize) {
        assert!(count <= self.len() && byte_count <= self.bytes.len(), "cannot truncate forward");
        self.bytes.truncate(byte_count);
        self.count = count as u32;
    }

    /// The item that starts at a byte offset, and its encoded size.
    pub fn item_at<'a, T: Field<'a>>(&'a self, offset: usize) -> Option<(T, usize)> {
        let bytes = self.bytes.get(offset..).filter(|bytes| !bytes.is_empty())?;
        let mut input = Input::new(bytes);
        Some((T::take(&mut input).ok()?, bytes.len() - input.rest().len()))
    }

    /// The list of all items.
    pub fn as_list<'a, T: Field<'a>>(&'a self) -> List<'a, T> {
        List { bytes: &self.bytes, count: self.count, item: PhantomData }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoded_items_equal_the_pushed_ones() {
        let mut buffer = ListBuffer::default();
        for name in ["a", "", "ä"] {
            buffer.push(&name);
        }
        let mut bytes = Vec::new();
        buffer.as_list::<&str>().put(&mut bytes);
        let list = List::<&str>::take(&mut Input::new(&bytes)).unwrap();
        assert_eq!(list.iter().collect::<Vec<_>>(), ["a", "", "ä"]);
        assert!(List::<&str>::take(&mut Input::new(&bytes[..3])).is_err());
    }
}
