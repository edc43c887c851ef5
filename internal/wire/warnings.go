package wire

// These are parts of status warnings. Nodes and CLIs of other releases match them, so they must never change.
const (
	DiskStallWarning            = "the disk is not responding"
	CommitStallWarning          = "the leader cannot commit"
	TLSFilesWarning             = "TLS files rejected"
	UntrustedCertificateWarning = "--peer-tls-ca does not verify this node's certificate"
	ExpiredCertificateWarning   = "so new connections fail"
)
