//! Clients whose `:authority` is no URI.

use prost::Message;

use super::*;

#[test]
fn the_authority_of_the_go_client_3_5_0_is_served() {
    block_on(async {
        let member = Member::start("authority", 1).await;
        let mut stream = connect(&member).await;
        let mut encoder = loona_hpack::Encoder::new();
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", "/etcdserverpb.KV/Put"),
            (":authority", "#initially=[http://a:2379;http://b:2379]"),
            ("content-type", "application/grpc"),
            ("indexed", "the second request refers to this field"),
        ];
        for id in [1, 3] {
            let block = encoder.encode(fields.map(|(name, value)| (name.as_bytes(), value.as_bytes())));
            let message = put("a", "b").encode_to_vec();
            let mut headers = frame(HEADERS, id, &block);
            let mut data = frame(DATA, id, &[&[0, 0, 0, 0, message.len() as u8], &message[..]].concat());
            // END_HEADERS and END_STREAM.
            (headers[4], data[4]) = (4, 1);
            stream.write_all(&[headers, data].concat()).await.expect("sent");
            loop {
                match read_frame(&mut stream).await.expect("a frame").kind {
                    DATA => break,
                    kind => assert!(kind != RST_STREAM && kind != GOAWAY, "request {id} is refused"),
                }
            }
        }
        assert_eq!(member.node.inspect().revision(), 3);
        drop(stream);
        member.stop().await;
    });
}
