// Package docs holds the page of the manual that every coordinator serves below its runbook.
package docs

import _ "embed"

// Operations is operations.md.
//
//go:embed operations.md
var Operations string
