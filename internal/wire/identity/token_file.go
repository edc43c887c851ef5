package identity

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/system/workdir"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/lib/text/textfile"
)

// tokenCacheTime is the minimum time between two reads of a token file.
const tokenCacheTime = time.Second

// A TokenFile is a file with an access token, which may be replaced at any time. It is safe for concurrent use.
type TokenFile struct {
	file workdir.File
	warn func(error)

	mu       sync.Mutex
	token    string // the last valid token
	lastRead time.Time
	failing  bool // the last read found no valid token
}

// NewTokenFile resolves a relative path now, but does not read the file. warn is called once each time that the file stops
// having a valid token.
func NewTokenFile(path string, warn func(error)) *TokenFile {
	return &TokenFile{file: workdir.PinFile(path), warn: warn}
}

// Token returns the last valid token of the file. It fails only if there has never been one.
func (f *TokenFile) Token() (string, error) {
	token, err := f.refresh()
	if token == "" {
		return "", err
	}
	if err != nil {
		f.warn(err)
	}
	return token, nil
}

// refresh returns the last valid token, if any. Once there is one, it returns only the first of consecutive errors.
func (f *TokenFile) refresh() (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	hasToken := f.token != ""
	if hasToken && time.Since(f.lastRead) < tokenCacheTime {
		return f.token, nil
	}
	token, err := readToken(f.file)
	wasReported := hasToken && f.failing
	f.lastRead = time.Now()
	f.failing = err != nil
	if err == nil {
		f.token = token
	}
	if wasReported {
		return f.token, nil
	}
	return f.token, err
}

// ReadToken reads a token file once.
func ReadToken(path string) (string, error) { return readToken(workdir.PinFile(path)) }

func readToken(path workdir.File) (string, error) {
	file, err := path.Open()
	if err != nil {
		return "", fmt.Errorf("token file: %w", secret.FileError(err))
	}
	defer file.Close()
	data, err := textfile.Read(file)
	if err != nil {
		return "", fmt.Errorf("token file: %w", err)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("token file %s: %w", secret.Hide(path.Name), err)
	}
	token, err := ParseToken(strings.TrimSpace(string(text)))
	if err != nil {
		return "", fmt.Errorf("token file %s: %w", secret.Hide(path.Name), err)
	}
	return token, nil
}
