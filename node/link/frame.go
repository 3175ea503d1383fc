package link

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
)

// Frames on members' connections: length (u32, of what follows), kind (u8),
// id (u64), body. Integers are big-endian.
const (
	frameHeader = 4 + 1 + 8
	frameMin    = 1 + 8
)

// Kind tells what a frame is. Numbers are never used again for something else.
type Kind uint8

const (
	Call    Kind = 1 // method, 0, arguments: a question
	Answer  Kind = 2 // the answer of that id
	Refusal Kind = 3 // the Error, as JSON, instead of it
	Writes  Kind = 4 // requests for the log; id: how many << 32 | commands in them that copy << 24 | all commands
)

// Frame is one as it was read.
type Frame struct {
	Kind Kind
	ID   uint64
	Body []byte
}

// WriteFrame puts a frame into w; the caller flushes.
func WriteFrame(w *bufio.Writer, kind Kind, id uint64, parts ...[]byte) error {
	n := frameMin
	for _, p := range parts {
		n += len(p)
	}
	var h [frameHeader]byte
	binary.BigEndian.PutUint32(h[0:], uint32(n))
	h[4] = byte(kind)
	binary.BigEndian.PutUint64(h[5:], id)
	if _, err := w.Write(h[:]); err != nil {
		return err
	}
	for _, p := range parts {
		if _, err := w.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// ReadFrame reads a frame whose body is at most limit bytes. The body is the
// caller's.
func ReadFrame(r *bufio.Reader, limit int) (Frame, error) {
	var h [frameHeader]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return Frame{}, err
	}
	n := int(binary.BigEndian.Uint32(h[0:])) - frameMin
	if n < 0 || n > limit {
		return Frame{}, fmt.Errorf("a frame of %d bytes, at most %d are allowed", n, limit)
	}
	f := Frame{Kind: Kind(h[4]), ID: binary.BigEndian.Uint64(h[5:])}
	body, err := readBody(r, n)
	f.Body = body
	return f, err
}

// readBody reads n bytes and takes memory only as they arrive, so that a
// length alone costs nothing.
func readBody(r io.Reader, n int) ([]byte, error) {
	const step = 1 << 20
	body := make([]byte, min(n, step))
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	for len(body) < n {
		at := len(body)
		body = append(body, make([]byte, min(n-at, max(step, at)))...)
		if _, err := io.ReadFull(r, body[at:]); err != nil {
			return nil, err
		}
	}
	return body, nil
}
