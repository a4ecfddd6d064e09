package probes

// TLSMode selects how a connection is encrypted.
type TLSMode string

// The TLS modes.
const (
	Implicit TLSMode = "implicit" // TLS from the first byte (ports 465 and 993), RFC 8314
	STARTTLS TLSMode = "starttls" // ports 587 and 143; a server without STARTTLS is an error
	Plain    TLSMode = "plain"    // password and mail travel in clear text
)
