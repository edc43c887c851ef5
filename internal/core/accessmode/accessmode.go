// Package accessmode compares the access control settings of nodes.
package accessmode

import (
	"maps"
	"slices"
)

// Values of sema.NodeStatus.Access for a node without an access file.
const (
	Open        = "open"        // any client that reaches the client port has full access
	Certificate = "certificate" // any client with a valid certificate has full access
	None        = "none"        // the node has no client port
)

// Difference describes how access control differs between the nodes of a cluster. Each node
// checks only the calls on its own port, so a cluster is only as secure as its least strict node.
type Difference struct {
	Less  []string // nodes that are less strict than others, sorted by ID
	More  []string // the stricter nodes, or all nodes if there is no difference
	Lacks string   // the semanode flag that is set on More but not on Less
	Files int      // number of different access files
}

// Compare compares the sema.NodeStatus.Access values of nodes, keyed by ID. It ignores nodes
// that have no client port or whose value is unknown.
func Compare(nodes map[string]string) (a Difference) {
	var open, certificate, file []string
	files := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		switch known := nodes[id]; known {
		case "", None:
		case Open:
			open = append(open, id)
		case Certificate:
			certificate = append(certificate, id)
		default:
			file = append(file, id)
			files[known] = true
		}
	}
	a.Files = len(files)
	switch {
	case len(file) > 0:
		a.More = file
		a.Less = slices.Sorted(slices.Values(append(open, certificate...)))
		a.Lacks = "--access-file"
	case len(certificate) > 0:
		a.More = certificate
		a.Less = open
		a.Lacks = "--tls-client-ca"
	default:
		a.More = open
	}
	return a
}

// FileRejected begins the status warning of a node whose access file is unreadable or invalid. Other releases of the
// CLI match this text, so it must not change.
const FileRejected = "access file rejected"
