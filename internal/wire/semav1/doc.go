// Package semav1 is not meant for applications, and its Go names can change in any release. Use package client, or generate
// your own code from the schemas in proto/sema/v1, from which this package is generated.
package semav1
