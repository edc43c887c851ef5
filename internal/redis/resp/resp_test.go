package resp

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

func encode(args [][]byte) []byte {
	command := Array()
	for _, arg := range args {
		command.Elems = append(command.Elems, Bulk(string(arg)))
	}
	return Append(nil, command, RESP2)
}

func TestAppend(t *testing.T) {
	for _, tt := range []struct {
		value        Value
		resp2, resp3 string // with | for CRLF; resp3 is empty if it is the same
	}{
		{Null(), "$-1|", "_|"},
		{OK(), "+OK|", ""},
		{Simple("a\r\n+b"), "+a  +b|", ""},
		{Errorf("ERR %s", "a\nb"), "-ERR a b|", ""},
		{Int(math.MinInt64), ":-9223372036854775808|", ""},
		{Bulk(""), "$0||", ""},
		{Bulk("\xff\r\n"), "$3|\xff||", ""},
		{Array(), "*0|", ""},
		{Array(Int(1), Array(Null())), "*2|:1|*1|$-1|", "*2|:1|*1|_|"},
		{Map(Int(1), Int(2)), "*2|:1|:2|", "%1|:1|:2|"},
		{Set(Int(1)), "*1|:1|", "~1|:1|"},
		{Bool(true), ":1|", "#t|"},
		{Bool(false), ":0|", "#f|"},
		{Double(1.5), "$3|1.5|", ",1.5|"},
		{Double(math.Inf(-1)), "$4|-inf|", ",-inf|"},
		{Verbatim("a"), "$1|a|", "=5|txt:a|"},
	} {
		if tt.resp3 == "" {
			tt.resp3 = tt.resp2
		}
		for p, want := range map[Protocol]string{0: tt.resp2, RESP2: tt.resp2, RESP3: tt.resp3} {
			if got := strings.ReplaceAll(string(Append(nil, tt.value, p)), "\r\n", "|"); got != want {
				t.Errorf("protocol %d: got %q, want %q", p, got, want)
			}
		}
	}
}

func TestReadCommandRejects(t *testing.T) {
	for input, want := range map[string]string{
		"PING|":                  "inline commands are not supported",
		"POST / HTTP/1.1|":       "inline commands are not supported",
		"*0|":                    "invalid multibulk length",
		"*-1|":                   "invalid multibulk length",
		"*+1|":                   "invalid multibulk length",
		"*01|":                   "invalid multibulk length",
		"*|":                     "invalid multibulk length",
		"*1\n":                   "invalid multibulk length",
		"*1\r$":                  "invalid multibulk length",
		"*18446744073709551617|": "invalid multibulk length",
		"*4|":                    "more than 3 arguments",
		"*1|*1|":                 "expected '$', got '*'",
		"*1|:1|":                 "expected '$', got ':'",
		"*1|$-1|":                "invalid bulk length",
		"*1|$999999999|":         "larger than 8 bytes",
		"*2|$4|abcd|$5|":         "larger than 8 bytes",
		"*1|$1|ab|":              "expected CRLF",
	} {
		r := NewReader(strings.NewReader(strings.ReplaceAll(input, "|", "\r\n")), Limits{MaxArgs: 3, MaxBytes: 8})
		_, err := r.ReadCommand()
		if e := new(*ProtocolError); !errors.As(err, e) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want a protocol error with %q", input, err, want)
		}
	}
}

func TestReadCommandAtLimitsAndTruncated(t *testing.T) {
	const command = "*3\r\n$4\r\na\r\nb\r\n$0\r\n\r\n$4\r\ncdef\r\n"
	for n := range len(command) {
		input := iotest.OneByteReader(strings.NewReader(command + command[:n]))
		r := NewReader(input, Limits{MaxArgs: 3, MaxBytes: 8})
		args, err := r.ReadCommand()
		want := io.ErrUnexpectedEOF
		if n == 0 {
			want = io.EOF
		}
		if _, next := r.ReadCommand(); err != nil || string(encode(args)) != command || !errors.Is(next, want) {
			t.Errorf("%d more bytes: got %q and %v, then %v", n, args, err, next)
		}
	}
}

// checkReader checks that the commands in input are within the limits and are exactly the bytes consumed.
func checkReader(t *testing.T, input []byte) {
	limits := Limits{MaxArgs: 8, MaxBytes: 512}
	r := NewReader(bytes.NewReader(input), limits)
	for rest := input; ; {
		args, err := r.ReadCommand()
		if err != nil {
			if errors.Is(err, io.EOF) != (len(rest) == 0) {
				t.Fatalf("%q: got %v with %d bytes left", input, err, len(rest))
			}
			return
		}
		var ok bool
		rest, ok = bytes.CutPrefix(rest, encode(args))
		if !ok || len(args) == 0 || len(args) > limits.MaxArgs || len(bytes.Join(args, nil)) > limits.MaxBytes {
			t.Fatalf("%q: got %q", input, args)
		}
	}
}

func TestReadCommandOnMutatedInput(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	noise := []string{"", "*", "$", "\r", "\n", "\r\n", "-", "0", "9", "999999", "99999999999", "\x00", "*1\r\n"}
	var before, after runtime.MemStats
	for range 30 {
		runtime.ReadMemStats(&before)
		for range 100 {
			var input string
			for range 1 + rng.IntN(3) {
				args := make([][]byte, 1+rng.IntN(9))
				for i := range args {
					args[i] = bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1<<rng.IntN(9)))
				}
				input += string(encode(args))
			}
			for range rng.IntN(3) {
				i := rng.IntN(len(input))
				input = input[:i] + noise[rng.IntN(len(noise))] + input[i+rng.IntN(2):]
			}
			checkReader(t, []byte(input))
		}
		runtime.ReadMemStats(&after)
		if n := (after.TotalAlloc - before.TotalAlloc) / 100; n > 32<<10 {
			t.Fatalf("allocated %d bytes per input", n)
		}
	}
}

func FuzzReadCommand(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$0\r\n\r\n"))
	f.Add([]byte("*1\r\n$999999999\r\n"))
	f.Fuzz(checkReader)
}
