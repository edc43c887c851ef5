package pki

import "regexp"

// joint matches the start of a certificate whose file was appended to another: the first file may lack its final
// newline, and the second may have a byte order mark. It must not match indentation or any other prefix, with which an
// operator may have disabled the certificate.
var joint = regexp.MustCompile(`(?m)^(-----END CERTIFICATE-----)?\x{FEFF}?(-----BEGIN CERTIFICATE-----)`)

// SeparateCertificates returns a copy of a concatenation of PEM files in which each file starts on its own line.
// Otherwise [encoding/pem.Decode] can skip the certificates on either side of a joint.
func SeparateCertificates(bundle []byte) []byte {
	return joint.ReplaceAll(bundle, []byte("$1\n$2"))
}
