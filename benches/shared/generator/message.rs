//! Writes protobuf, and the parts that all Kubernetes objects have.

pub struct Message(Vec<u8>);

pub struct Metadata<'a> {
    pub name: &'a str,
    pub namespace: &'a str,
    pub uid: &'a str,
    /// A Unix time.
    pub created: u64,
}

impl Message {
    /// An object in the API server's envelope.
    pub fn object(version: &str, kind: &str, body: impl FnOnce(&mut Self) -> &mut Self) -> Vec<u8> {
        let mut message = Message(Vec::with_capacity(1024));
        message.0.extend(b"k8s\0");
        message.nested(1, |it| it.text(1, version).text(2, kind)).nested(2, body).text(3, "").text(4, "");
        message.0
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }

    pub fn number(&mut self, field: u64, value: u64) -> &mut Self {
        self.varint(field << 3);
        self.varint(value);
        self
    }

    pub fn text(&mut self, field: u64, value: impl AsRef<[u8]>) -> &mut Self {
        self.varint(field << 3 | 2);
        self.varint(value.as_ref().len() as u64);
        self.0.extend_from_slice(value.as_ref());
        self
    }

    pub fn nested(&mut self, field: u64, body: impl FnOnce(&mut Self) -> &mut Self) -> &mut Self {
        self.varint(field << 3 | 2);
        let start = self.0.len();
        let length = body(self).0.len() - start;
        // The length is known only now, and moves in front of the body.
        self.varint(length as u64);
        let prefix = self.0.len() - start - length;
        self.0[start..].rotate_right(prefix);
        self
    }

    /// A repeated field.
    pub fn each<T>(
        &mut self,
        field: u64,
        items: impl IntoIterator<Item = T>,
        mut body: impl FnMut(&mut Self, T) -> &mut Self,
    ) -> &mut Self {
        items.into_iter().fold(self, |message, item| message.nested(field, |it| body(it, item)))
    }

    pub fn pairs(&mut self, field: u64, pairs: &[(String, String)]) -> &mut Self {
        self.each(field, pairs, |it, (name, value)| it.text(1, name).text(2, value))
    }

    pub fn time(&mut self, field: u64, seconds: u64) -> &mut Self {
        self.nested(field, |it| it.number(1, seconds).number(2, 0))
    }

    pub fn metadata(&mut self, common: &Metadata, rest: impl FnOnce(&mut Self) -> &mut Self) -> &mut Self {
        self.nested(1, |it| {
            it.text(1, common.name).text(3, common.namespace).text(4, "").text(5, common.uid).text(6, "");
            rest(it.number(7, 1).time(8, common.created))
        })
    }

    pub fn managed_fields(&mut self, manager: &str, time: u64, fields: &str) -> &mut Self {
        self.nested(17, |it| {
            it.text(1, manager).text(2, "Update").text(3, "v1").time(4, time).text(6, "FieldsV1");
            it.nested(7, |it| it.text(1, fields)).text(8, "")
        })
    }
}
