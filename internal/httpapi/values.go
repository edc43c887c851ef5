package httpapi

import (
	"encoding/json"
	"errors"
	"strconv"
	"time"
)

// duration is written like "1m30s".
type duration time.Duration

// MarshalText implements [encoding.TextMarshaler].
func (d duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = duration(parsed)
	return err
}

// token is a fencing token. It is written as a text, because JavaScript rounds large numbers.
type token uint64

// largestNumber is the largest integer that every JSON library can read without rounding it.
const largestNumber = 1 << 53

// MarshalJSON implements [json.Marshaler].
func (t token) MarshalJSON() ([]byte, error) {
	return strconv.AppendQuote(nil, strconv.FormatUint(uint64(t), 10)), nil
}

// UnmarshalJSON implements [json.Unmarshaler]. It also takes a number, since people leave out the quotes in shells, but
// none that may have been rounded.
func (t *token) UnmarshalJSON(data []byte) error {
	text := string(data)
	if text == "null" {
		return nil
	}
	quoted := data[0] == '"'
	if quoted {
		if err := json.Unmarshal(data, &text); err != nil {
			return err
		}
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err == nil && !quoted && n > largestNumber {
		err = errors.New("the number may have been rounded")
	}
	*t = token(n)
	return err
}
