//! Checks any bytes in the client protocol. Nothing panics, and a decoded message that is encoded
//! again keeps its meaning.
//!
//! The bytes after the first are a stream of frames. The first byte sets the size of the pieces in
//! which the decoder gets that stream. `tests/allocations/noise.rs` runs [`check`] under proptest,
//! and `fuzz_targets/wire.rs` runs it under libFuzzer.

use bytes::BytesMut;
use quire_client::wire::{
    FilesDecoder, FilesPiece, Frame, FrameDecoder, Params, Request, Response, ResponseDialect,
    RowStep, RowsDecoder, RowsEncoder, RowsEnd, Value,
};

const FRAME_BYTES_MAX: usize = 64 << 10;

pub fn check(data: &[u8]) {
    let Some((cut, stream)) = data.split_first() else { return };
    let mut decoder = FrameDecoder::new(FRAME_BYTES_MAX);
    for piece in stream.chunks(usize::from(*cut) + 1) {
        decoder.push(piece);
        loop {
            match decoder.next_frame() {
                Ok(Some(frame)) => check_frame(&frame),
                Ok(None) => break,
                Err(_) => return,
            }
        }
    }
}

fn check_frame(frame: &Frame) {
    if let Ok(request) = Request::decode(frame) {
        check_request(request);
    }
    for (legacy, roles) in [(false, false), (false, true), (true, false), (true, true)] {
        let dialect = ResponseDialect { legacy, roles };
        if let Ok(response) = Response::decode_as(frame, dialect) {
            check_response(&response, dialect);
        }
    }
    check_rows(&frame.body);
    check_files(frame);
}

/// Decodes `bytes`, which must contain exactly one frame.
fn again(bytes: &[u8]) -> Frame {
    let mut decoder = FrameDecoder::new(4 * FRAME_BYTES_MAX);
    decoder.push(bytes);
    let frame = decoder.next_frame().expect("what was encoded").expect("a whole frame");
    assert_eq!(decoder.buffered_bytes(), 0, "bytes after the frame");
    frame
}

fn check_request(request: Request) {
    let params = match &request {
        Request::Exec { params, .. }
        | Request::Query { params, .. }
        | Request::ExecSql { params, .. }
        | Request::QuerySql { params, .. } => Some(params),
        _ => None,
    };
    if let Some(params) = params {
        check_params(params);
    }
    let mut out = BytesMut::new();
    request.encode(&mut out).expect("what was decoded");
    assert_eq!(Request::decode(&again(&out)), Ok(request), "said again");
}

fn check_params(params: &Params) {
    let values: Vec<_> = params.iter().collect();
    assert!(values.len() <= params.len());
    if let Ok(values) = values.into_iter().collect::<Result<Vec<_>, _>>() {
        let back = Params::new(values.iter().copied());
        let back: Vec<_> = back.iter().map(|value| value.expect("a good parameter")).collect();
        // Compared as text, because NaN does not equal itself.
        assert_eq!(format!("{back:?}"), format!("{values:?}"));
    }
}

fn check_response(response: &Response, dialect: ResponseDialect) {
    let mut out = BytesMut::new();
    response.encode(&mut out).expect("what was decoded");
    assert_eq!(Response::decode_as(&again(&out), dialect).as_ref(), Ok(response), "said again");
}

/// Decoded message with rows: column names, rows, and the marker that says if more rows follow.
type Table = (Vec<Vec<u8>>, Vec<Vec<Value>>, RowsEnd);

/// Reads the rows of a message; `None` if it is not a complete message with rows.
fn read_rows(body: &[u8]) -> Option<Table> {
    let mut decoder = RowsDecoder::new(body).ok()?;
    let names = decoder.names().iter().map(|name| name.to_vec()).collect();
    let (mut rows, mut row) = (Vec::new(), Vec::new());
    loop {
        match decoder.next_row(&mut row).ok()? {
            RowStep::Row => rows.push(row.iter().map(|value| value.to_value()).collect()),
            RowStep::End(end) => return Some((names, rows, end)),
        }
    }
}

fn check_rows(body: &[u8]) {
    let Some((names, rows, end)) = read_rows(body) else { return };
    if end == RowsEnd::Part && rows.is_empty() {
        return;
    }
    let mut out = BytesMut::new();
    let mut encoder = RowsEncoder::new(names.iter().map(Vec::as_slice));
    encoder.begin(&mut out);
    for row in &rows {
        let row: Vec<_> = row.iter().map(Value::as_ref).collect();
        encoder.row(&mut out, &row).expect("a row that was decoded");
    }
    encoder.finish(&mut out, end).expect("rows that were decoded");
    let told = read_rows(&again(&out).body);
    assert_eq!(format!("{told:?}"), format!("{:?}", Some((names, rows, end))));
}

fn check_files(frame: &Frame) {
    let Ok(mut decoder) = FilesDecoder::new(frame.header) else { return };
    let mut given = 0;
    for piece in frame.body.chunks(97) {
        decoder.space().extend_from_slice(piece);
        loop {
            match decoder.next_piece() {
                Ok(Some(FilesPiece::Content(bytes))) => given += bytes.len(),
                Ok(Some(FilesPiece::File { .. })) => {}
                Ok(Some(FilesPiece::End)) => return,
                Ok(None) => break,
                Err(_) => return,
            }
            assert!(given <= frame.body.len());
        }
    }
}
