// Package deploy holds the runbook, which every coordinator serves, beside the files of the packages.
package deploy

import _ "embed"

// Runbook is RUNBOOK.md.
//
//go:embed RUNBOOK.md
var Runbook string
