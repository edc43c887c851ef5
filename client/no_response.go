package client

import (
	"log/slog"
	"strings"
)

// warnNoResponse logs that no node has responded to a new Client. Without a Logger, the warning goes to the default
// logger of slog.
func (c Config) warnNoResponse(causes string) {
	const message = "no response from any node"
	err := &noResponseError{causes}
	if c.Logger == nil {
		slog.Warn("sema: "+message, "error", err)
	} else {
		c.Logger.Warn(message, "error", err)
	}
}

// noResponseError lists the endpoints with the causes of their failures.
type noResponseError struct{ causes string }

// flagsToVariables replaces the flags in a hint with the variables that [FromEnv] reads.
var flagsToVariables = strings.NewReplacer("--endpoints", envEndpoints, "--tls-ca", envCA, "--tls-cert", envCert,
	"--tls-key", envKey, "--tls-server-name", envServerName)

func (e *noResponseError) Error() string {
	return flagsToVariables.Replace(e.causes) + "; without FromEnv, check Config.Endpoints and Config.Credentials instead"
}

// WithFlags is like Error, but names the flags of semanode.
func (e *noResponseError) WithFlags() string { return e.causes }
