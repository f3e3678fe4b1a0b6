package quire

// This file encodes and decodes the frames that docs/format.md describes. It does no I/O.

import (
	"bytes"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

const (
	wordBytes = 8

	protocolVersion  = 1
	extensionVersion = 3 // Has request ids, and texts with a NUL.
	helloNoCreate    = 4 // Flag of Hello: Open fails if the database is missing.

	requestLeader    = 0
	requestOpen      = 3
	requestExec      = 8
	requestQuery     = 9
	requestInterrupt = 10
	requestDescribe  = 18
	requestHello     = 128
	requestReadLevel = 129
	requestSetID     = 133
	requestOutcome   = 135
	requestAuth      = 146

	answerFailure         = 0
	answerNode            = 1
	answerDatabase        = 4
	answerResult          = 6
	answerRows            = 7
	answerEmpty           = 8
	answerMetadata        = 10
	answerHello           = 128
	answerAlreadyExecuted = 133

	valueInteger     = 1
	valueFloat       = 2
	valueText        = 3
	valueBlob        = 4
	valueNull        = 5
	valueUnixTime    = 9
	valueTimeText    = 10
	valueBoolean     = 11
	valueTextWithNUL = 12

	// Last word of a Rows frame.
	rowsDone = 0xffffffffffffffff
	rowsMore = 0xeeeeeeeeeeeeeeee

	// SQLite's date functions read this layout, and go-dqlite writes it too.
	timeLayout = "2006-01-02 15:04:05.999999999-07:00"
)

var errMalformed = errors.New("the node sent a malformed answer")

// encoder is a frame that is being built.
type encoder []byte

func newFrame(kind byte) encoder { return append(make(encoder, 0, 64), 0, 0, 0, 0, kind, 0, 0, 0) }

func (e encoder) putWord(word uint64) encoder { return binary.LittleEndian.AppendUint64(e, word) }
func (e encoder) putText(text string) encoder { return append(append(e, text...), 0).pad() }
func (e encoder) putBlob(blob []byte) encoder {
	return append(e.putWord(uint64(len(blob))), blob...).pad()
}
func (e encoder) pad() encoder { return append(e, make([]byte, -len(e)&(wordBytes-1))...) }

// finish writes the length into the header.
func (e encoder) finish() []byte {
	binary.LittleEndian.PutUint32(e, uint32(len(e)/wordBytes-1))
	return e
}

// encodeSQL builds an ExecSQL or QuerySQL frame.
func encodeSQL(kind byte, text string, values []driver.Value) ([]byte, error) {
	e := newFrame(kind).putWord(0).putText(text)
	if len(values) > 0 {
		e[5] = 1 // In schema 1 the number of parameters has 32 bits.
		e = binary.LittleEndian.AppendUint32(e, uint32(len(values)))
	}
	codesAt := len(e)
	e = append(e, make([]byte, len(values))...).pad()
	for i, value := range values {
		var code byte
		if e, code = e.putValue(value); code == 0 {
			return nil, fmt.Errorf("quire: parameter %d has the unsupported type %T", i+1, value)
		}
		e[codesAt+i] = code
	}
	if len(e) > frameBytesMax {
		return nil, fmt.Errorf("quire: the request has %d bytes: the limit is %d",
			len(e), frameBytesMax)
	}
	return e.finish(), nil
}

// encodeExec builds the frame of a short statement without parameters.
func encodeExec(text string) []byte {
	return newFrame(requestExec).putWord(0).putText(text).finish()
}

// putValue also returns the type code, or 0 for an unsupported type.
func (e encoder) putValue(value driver.Value) (encoder, byte) {
	switch value := value.(type) {
	case nil:
		return e.putWord(0), valueNull
	case int64:
		return e.putWord(uint64(value)), valueInteger
	case float64:
		return e.putWord(math.Float64bits(value)), valueFloat
	case bool:
		if value {
			return e.putWord(1), valueInteger
		}
		return e.putWord(0), valueInteger
	case string:
		if strings.IndexByte(value, 0) >= 0 {
			return e.putBlob([]byte(value)), valueTextWithNUL
		}
		return e.putText(value), valueText
	case []byte:
		if value == nil {
			return e.putWord(0), valueNull
		}
		return e.putBlob(value), valueBlob
	case time.Time:
		return e.putText(value.Format(timeLayout)), valueText
	}
	return e, 0
}

// frame is an answer. Its methods consume the body. After an error they return zero values.
type frame struct {
	kind byte
	body []byte // Always whole words.
	err  error
}

func (f *frame) takePadded(length uint64) []byte {
	if f.err != nil || length > uint64(len(f.body)) {
		f.err = errMalformed
		return nil
	}
	taken := f.body[:length:length]
	f.body = f.body[(length+wordBytes-1)&^(wordBytes-1):]
	return taken
}

func (f *frame) takeWord() uint64 {
	if word := f.takePadded(wordBytes); word != nil {
		return binary.LittleEndian.Uint64(word)
	}
	return 0
}

func (f *frame) takeText() string {
	length := bytes.IndexByte(f.body, 0)
	if f.err != nil || length < 0 {
		f.err = errMalformed
		return ""
	}
	return string(f.takePadded(uint64(length) + 1)[:length])
}

func (f *frame) takeBlob() []byte { return f.takePadded(f.takeWord()) }

// hasSuccessor reports whether another frame of the same answer follows.
func (f *frame) hasSuccessor() bool {
	last := len(f.body) - wordBytes
	return f.kind == answerRows && last >= 0 && binary.LittleEndian.Uint64(f.body[last:]) == rowsMore
}

// takeColumns reads the names at the start of a Rows frame.
func (f *frame) takeColumns() (names []string) {
	for count := f.takeWord(); count > 0 && f.err == nil; count-- {
		names = append(names, f.takeText())
	}
	return names
}

// takeRow fills row with the next row. It returns false at the end of the frame and on an error.
func (f *frame) takeRow(row []driver.Value) bool {
	if len(f.body) <= wordBytes || len(row) == 0 {
		if last := f.takeWord(); last != rowsDone && last != rowsMore || len(f.body) > 0 {
			f.err = errMalformed
		}
		return false
	}
	codes := f.takePadded(uint64(len(row)+1) / 2)
	for i := 0; i < len(row) && f.err == nil; i++ {
		row[i] = f.takeValue(codes[i/2] >> (i % 2 * 4) & 0x0f)
	}
	return f.err == nil
}

func (f *frame) takeValue(code byte) driver.Value {
	switch code {
	case valueInteger:
		return int64(f.takeWord())
	case valueFloat:
		return math.Float64frombits(f.takeWord())
	case valueText:
		return f.takeText()
	case valueTextWithNUL:
		return string(f.takeBlob())
	case valueBlob:
		return f.takeBlob()
	case valueNull:
		f.takeWord()
	case valueUnixTime:
		return unixTime(int64(f.takeWord()))
	case valueTimeText:
		return parseTime(f.takeText())
	case valueBoolean:
		return f.takeWord() != 0
	default:
		f.err = errMalformed
	}
	return nil
}

// unixTime reads seconds or, from 13 digits on, milliseconds, as mattn/go-sqlite3 does.
func unixTime(number int64) time.Time {
	if number > 1e12 || number < -1e12 {
		return time.UnixMilli(number).UTC()
	}
	return time.Unix(number, 0).UTC()
}

// parseTime reads SQLite's layouts of a date. It returns any other text unchanged.
func parseTime(text string) driver.Value {
	spaced := strings.Replace(text, "T", " ", 1)
	for _, layout := range []string{
		"2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05",
		"2006-01-02 15:04Z07:00", "2006-01-02 15:04", "2006-01-02",
	} {
		if parsed, err := time.ParseInLocation(layout, spaced, time.UTC); err == nil {
			return parsed
		}
	}
	// modernc.org/sqlite stores what Time.String returns.
	wallClock, _, _ := strings.Cut(text, " m=")
	if parsed, err := time.Parse("2006-01-02 15:04:05 -0700 MST", wallClock); err == nil {
		return parsed
	}
	return text
}
