// Package hangup detects that a peer has closed a socket, without reading the data that precedes the close. That is possible
// only on Linux. Elsewhere, and for a connection that is not a socket, the functions report false.
package hangup
