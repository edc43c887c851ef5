// Package semav1 is generated from the schemas in proto/sema/v1.
package semav1
