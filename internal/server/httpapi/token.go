package httpapi

import (
	"encoding/json/jsontext"
	"errors"
	"strconv"
)

// token is a fencing token. It is encoded as a string, because JavaScript rounds large numbers.
type token uint64

// largestNumber is the largest integer that every JSON library can read without rounding it.
const largestNumber = 1 << 53

func (t token) MarshalText() ([]byte, error) { return strconv.AppendUint(nil, uint64(t), 10), nil }

// UnmarshalJSON implements [json.Unmarshaler]. It also accepts a number, because quotes are easily lost in a shell,
// unless the number is large enough to have been rounded.
func (t *token) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}
	quoted := data[0] == '"'
	if quoted {
		data, _ = jsontext.AppendUnquote(nil, data) // the decoder has checked the string
	}
	n, err := strconv.ParseUint(string(data), 10, 64)
	if err == nil && !quoted && n > largestNumber {
		err = errors.New("the number may have been rounded")
	}
	*t = token(n)
	return err
}
