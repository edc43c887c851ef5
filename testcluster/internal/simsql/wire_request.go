package simsql

import (
	"errors"
	"regexp"
	"strings"
)

var (
	isCopyIn = regexp.MustCompile(`(?is)^\s*COPY\b.*\bFROM\s+STDIN\b`).MatchString

	errFlush = errors.New("a pipeline with flush requests is not supported: end each part of the pipeline with Sync")
)

// A request has all messages to which the server responds with one ReadyForQuery. A batch or a COPY is therefore tried
// again as a whole.
type request struct {
	messages      []byte
	authenticates bool     // it is a step of the session's start
	prepares      []string // the names of the statements that it prepares
	parsed        []string // their SQL
	executed      []string // the SQL that it runs

	// The result of the latest try.
	response []byte
	status   string
	err      error
}

// explains reports whether the response of the latest try stands for err, the result of all tries.
func (r *request) explains(err error) bool { return r.response != nil && errors.Is(err, r.err) }

// queries returns the SQL that the request runs or else prepares.
func (r *request) queries() []string {
	if len(r.executed) == 0 {
		return r.parsed
	}
	return r.executed
}

// script joins the queries. It omits repetitions, so that the size of a batch does not make it another statement.
func (r *request) script() string {
	var distinct []string
	seen := map[string]bool{}
	for _, query := range r.queries() {
		if !seen[query] {
			seen[query] = true
			distinct = append(distinct, query)
		}
	}
	return strings.Join(distinct, ";\n")
}

// A collector groups a driver's messages into requests. The zero value is ready for use.
type collector struct {
	statements map[string]string // the SQL of the prepared statements, by name
	partial    request
	complete   []*request
}

// add adds the next message, and returns the response that the driver must receive at once, if any.
func (c *collector) add(m message) (reply message, err error) {
	r := &c.partial
	r.messages = append(r.messages, m...)
	switch m.kind() {
	case parseMessage:
		name, query := m.text(0), m.text(1)
		if c.statements == nil {
			c.statements = map[string]string{}
		}
		c.statements[name] = query
		r.prepares = append(r.prepares, name)
		r.parsed = append(r.parsed, query)
	case bindMessage:
		r.executed = append(r.executed, c.statements[m.text(1)])
	case queryMessage:
		query := m.text(0)
		r.executed = append(r.executed, query)
		if isCopyIn(query) {
			const textWithoutColumns = "\x00\x00\x00" // drivers ignore the format
			return newMessage(copyInMessage, textWithoutColumns), nil
		}
		c.finish()
	case copyDoneMessage, copyFailMessage:
		c.finish()
		// During a COPY, pgx reads one message on another goroutine, and then waits for that goroutine's mutex. The notice
		// ends that read, so that the request runs on the program's goroutine and may sleep.
		return serverError{code: "00000", text: "the COPY is simulated"}.encode(noticeMessage, "DEBUG"), nil
	case passwordMessage:
		r.authenticates = true
		c.finish()
	case syncMessage:
		c.finish()
	case flushMessage:
		return nil, errFlush
	}
	return nil, nil
}

func (c *collector) finish() {
	r := c.partial
	c.complete = append(c.complete, &r)
	c.partial = request{}
}

// next removes and returns the oldest complete request, or returns nil if there is none.
func (c *collector) next() *request {
	if len(c.complete) == 0 {
		return nil
	}
	r := c.complete[0]
	c.complete = c.complete[1:]
	return r
}
