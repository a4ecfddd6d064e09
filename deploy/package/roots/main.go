// Roots prints the certificate authorities of the image, as PEM. They are those of Mozilla's NSS, as of the
// version of golang.org/x/crypto/x509roots/fallback in go.mod. So one commit always gives the same bytes.
package main

import (
	"encoding/pem"
	"log"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

func main() {
	text := []byte("# From Mozilla's NSS, under the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot say from which day on an authority is distrusted
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}

	if _, err := os.Stdout.Write(text); err != nil {
		log.Fatal("roots: ", err)
	}
}
