package httpproxy

import (
	"bufio"
	"encoding/json"
	"net/http"
)

// result is one result of a batch, or the last line of a response with heartbeats.
type result struct {
	Status     int             `json:"status"`
	Body       json.RawMessage `json:"body"`
	RetryAfter int             `json:"retryAfter,omitempty"`
}

// substituteBody applies the current substitution to a response that is one JSON value.
func (p *Proxy) substituteBody(resp *http.Response) error {
	body, err := readBody(resp)
	if err != nil {
		return err
	}
	s := p.substitution.Load()
	switch resp.Request.URL.Path {
	case "/v1/acquire", "/v1/touch":
		if s.replacesBody(body, Single) {
			resp.StatusCode = http.StatusOK
			body = s.body
		}
	case "/v1/batch":
		if resp.StatusCode == http.StatusOK {
			body, err = s.applyToBatch(body)
		}
	}
	setBody(resp, body)
	return err
}

func (s *Substitution) applyToBatch(body []byte) ([]byte, error) {
	var batch struct {
		Results []result `json:"results"`
	}
	if err := json.Unmarshal(body, &batch); err != nil {
		return nil, err
	}
	for i, r := range batch.Results {
		if s.replacesBody(r.Body, Batch) {
			batch.Results[i] = result{Status: http.StatusOK, Body: s.body}
		}
	}
	return json.Marshal(batch)
}

// substituteLines applies to each line of a response with heartbeats the substitution that is current when it arrives.
func (p *Proxy) substituteLines(resp *http.Response) {
	lines := bufio.NewReader(resp.Body)
	resp.Body = &pieceReader{Closer: resp.Body, next: func() ([]byte, error) {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, err
		}
		s := p.substitution.Load()
		if !s.replacesBody(r.Body, Single) {
			return line, nil
		}
		line, err = json.Marshal(result{Status: http.StatusOK, Body: s.body})
		return append(line, '\n'), err
	}}
}

func (s *Substitution) replacesBody(body json.RawMessage, c Carrier) bool {
	var lock struct{ Status, Owner string }
	if err := json.Unmarshal(body, &lock); err != nil || lock.Status == "" {
		return false // a heartbeat, an error or a release
	}
	return s.replaces(lock.Owner, c)
}
