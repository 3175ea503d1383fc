package wire

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

var testLimits = Limits{Elements: 64, Bulk: 1 << 10, Inline: 256, Command: 4 << 10}

// parseAll feeds a stream in pieces, as the guard does, and tells the commands
// and the error, if any, as text.
func parseAll(p *Parser, pieces ...[]byte) (commands []string, err error) {
	var buf []byte
	for _, piece := range pieces {
		buf = append(buf, piece...)
		for {
			args, n, err := p.Parse(buf)
			buf = buf[n:]
			if err != nil {
				return commands, err
			}
			if args == nil {
				break
			}
			commands = append(commands, fmt.Sprintf("%q", args))
		}
	}
	return commands, nil
}

// The result does not depend on where the network cuts the stream.
func TestFramesAreIndependentOfCuts(t *testing.T) {
	streams := map[string]string{
		"arrays":         frame("SET", "k", "v\r\n\x00") + frame("GET", "k") + frame("ECHO", ""),
		"inline":         "PING\r\nSET a 'b c'\n\r\n  GET \"\\x41\"\r\n",
		"mixed":          "*0\r\n*-1\r\nPING\r\n" + frame("PING"),
		"bad count":      frame("PING") + "*x\r\n" + frame("PING"),
		"bad length":     frame("PING") + "*1\r\n$-3\r\n",
		"no dollar":      frame("PING") + "*1\r\n+PING\r\n",
		"bad end":        "*1\r\n$2\r\nabcd\r\n",
		"quotes":         "SET 'a\r\n",
		"long line":      strings.Repeat("x", 300) + "\r\n",
		"long count":     "*" + strings.Repeat("1", 300),
		"long length":    "*1\r\n$" + strings.Repeat("1", 300),
		"large argument": "*1\r\n$1025\r\n",
		"large command":  "*5\r\n" + strings.Repeat("$1024\r\n"+strings.Repeat("x", 1024)+"\r\n", 5),
		"many arguments": "*65\r\n",
		"overflow":       "*1\r\n$9223372036854775807\r\nx\r\n",
	}
	for name, stream := range streams {
		t.Run(name, func(t *testing.T) {
			whole := &Parser{Limits: testLimits}
			want, wantErr := parseAll(whole, []byte(stream))
			step := max(1, len(stream)/500)
			for cut := 0; cut <= len(stream); cut += step {
				p := &Parser{Limits: testLimits}
				got, err := parseAll(p, []byte(stream[:cut]), []byte(stream[cut:]))
				if fmt.Sprint(got, err) != fmt.Sprint(want, wantErr) {
					t.Fatalf("cut at %d: %v %v, whole: %v %v", cut, got, err, want, wantErr)
				}
			}
			single := bytes.Split([]byte(stream), nil)
			p := &Parser{Limits: testLimits}
			if got, err := parseAll(p, single...); fmt.Sprint(got, err) != fmt.Sprint(want, wantErr) {
				t.Fatalf("byte by byte: %v %v, whole: %v %v", got, err, want, wantErr)
			}
		})
	}
}

// What a client writes is what the server reads, whatever the bytes.
func TestFramesCarryAnyBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		commands := rapid.SliceOfN(rapid.SliceOfN(rapid.SliceOfN(rapid.Byte(), 0, 40), 1, 8), 1, 5).Draw(t, "commands")
		var stream bytes.Buffer
		var want []string
		for _, c := range commands {
			words := make([]string, len(c))
			for i := range c {
				words[i] = string(c[i])
			}
			stream.WriteString(frame(words...))
			want = append(want, fmt.Sprintf("%q", c))
		}
		cut := rapid.IntRange(0, stream.Len()).Draw(t, "cut")
		b := stream.Bytes()
		got, err := parseAll(&Parser{Limits: testLimits}, b[:cut:cut], b[cut:])
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("sent %v, read %v, %v", want, got, err)
		}
	})
}

// FuzzFrames: no stream makes the parser panic, keep more than it was given,
// exceed a limit, or depend on the cut.
func FuzzFrames(f *testing.F) {
	for _, seed := range []string{
		frame("SET", "k", "v"), "PING\r\n", "*1\r\n$9223372036854775807\r\nx\r\n", "*9223372036854775807\r\n", "*-1\r\n*0\r\n",
		"SET \"a\\x4", "'", "*2\r\n$0\r\n\r\n$1\r\n", "*00001\r\n", "$1\r\n\r\n", "\x00\r\n",
		"*1\r\n$01\r\nx\r\n", "*1\r\n$\r\n\r\n", "*1\r\n$1\r\nxy\n", frame(""), frame("SET", "", strings.Repeat("v", shortCommand-3)),
	} {
		f.Add([]byte(seed), 3, false)
	}
	f.Fuzz(func(t *testing.T, stream []byte, cut int, strict bool) {
		if cut < 0 || cut > len(stream) {
			cut = len(stream) / 2
		}
		limits := testLimits
		if strict {
			limits = PreAuth
		}
		whole := &Parser{Limits: limits, Strict: strict}
		want, wantErr := parseAll(whole, stream)
		if cap(whole.bulk) > allocStep+2*len(stream) || cap(whole.args) > 64+2*len(stream) {
			t.Fatalf("%d bytes made the parser hold %d bytes and %d arguments", len(stream), cap(whole.bulk), cap(whole.args))
		}
		got, err := parseAll(&Parser{Limits: limits, Strict: strict}, stream[:cut:cut], stream[cut:])
		if fmt.Sprint(got, err) != fmt.Sprint(want, wantErr) {
			t.Fatalf("cut at %d: %v %v, whole: %v %v", cut, got, err, want, wantErr)
		}
		// So no command is there as a whole, and none is taken by parseShort.
		got, err = parseAll(&Parser{Limits: limits, Strict: strict}, slices.Collect(slices.Chunk(stream, 1))...)
		if fmt.Sprint(got, err) != fmt.Sprint(want, wantErr) {
			t.Fatalf("byte by byte: %v %v, whole: %v %v", got, err, want, wantErr)
		}
	})
}

// FuzzInline: what people can type never panics, and quoting with %q-like
// escapes is understood.
func FuzzInline(f *testing.F) {
	f.Add([]byte(`SET k "a b" 'c\'d' "\x41\n"`))
	f.Add([]byte("a\x00b"))
	f.Fuzz(func(t *testing.T, line []byte) {
		args, ok := SplitInline(line)
		if !ok {
			return
		}
		var quoted []string
		for _, a := range args {
			q := `"`
			for _, c := range a {
				q += fmt.Sprintf(`\x%02x`, c)
			}
			quoted = append(quoted, q+`"`)
		}
		again, ok := SplitInline([]byte(strings.Join(quoted, " ")))
		if !ok || fmt.Sprintf("%q", again) != fmt.Sprintf("%q", args) {
			t.Fatalf("%q quoted is %q", args, again)
		}
	})
}

// A long argument goes with its command: a client who rests must not keep the last
// few that it has sent.
func TestLongArgumentsAreNotKept(t *testing.T) {
	p := &Parser{Limits: Limits{Elements: 64, Bulk: 1 << 20, Inline: 256, Command: 4 << 20}}
	long := strings.Repeat("x", sharedArg+1)
	stream := frame("SET", "k", long) + frame("MSET", "a", long, "b", "short", "c", long) + frame("GET", "k")
	want := fmt.Sprintf("%q", [][]byte{[]byte("MSET"), []byte("a"), []byte(long), []byte("b"), []byte("short"), []byte("c"), []byte(long)})
	commands, err := parseAll(p, []byte(stream))
	if err != nil || len(commands) != 3 || commands[1] != want {
		t.Errorf("%d commands, %v: %.100s", len(commands), err, commands)
	}
	for _, arg := range p.lists[:cap(p.lists)] {
		if len(arg) > sharedArg {
			t.Errorf("the parser keeps an argument of %d bytes", len(arg))
		}
	}
}

// frame writes a command as clients do.
func TestProgressOfACommand(t *testing.T) {
	value := strings.Repeat("v", 1000)
	for _, c := range []struct {
		name, sent        string
		arrived, expected int
	}{
		{"none is under way", frame("SET", "k", value), 0, 0},
		{"no argument is announced", "*3\r\n$", 0, 0},
		{"the last is announced", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000\r\nvv", 6 + 3*ArgOverhead, 1004 + 3*ArgOverhead},
		{"one of ten has come", "*10\r\n$1000\r\n" + value + "\r\n", 1000 + ArgOverhead, 10 * (1000 + ArgOverhead)},
		{"more than may come", "*100\r\n$1000\r\n" + value, 1000 + ArgOverhead, 20_000 + 100*ArgOverhead},
	} {
		p := Parser{Limits: Limits{Elements: 100, Bulk: 1000, Inline: 100, Command: 20_000}}
		if _, err := parseAll(&p, []byte(c.sent)); err != nil {
			t.Fatal(err)
		}
		if arrived, expected := p.Progress(); arrived != c.arrived || expected != c.expected {
			t.Errorf("%s: %d of %d bytes, want %d of %d", c.name, arrived, expected, c.arrived, c.expected)
		}
	}
}

func frame(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	return b.String()
}
