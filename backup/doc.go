// Package backup reads and writes backup files. The reader treats its input as untrusted, because a
// file may be corrupt or malicious.
//
// A backup file wraps a snapshot of package fsm. See docs/formats.md for the format and
// docs/backup.md for the procedures. Use [client.Client.Save] to back up a running cluster,
// [cluster.SaveDirectory] to back up a stopped node, and [cluster.Restore] to create a cluster from
// a backup.
//
// [client.Client.Save]: https://pkg.go.dev/github.com/semanode/sema/client#Client.Save
// [cluster.SaveDirectory]: https://pkg.go.dev/github.com/semanode/sema/cluster#SaveDirectory
// [cluster.Restore]: https://pkg.go.dev/github.com/semanode/sema/cluster#Restore
package backup
