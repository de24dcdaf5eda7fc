// Package apiclient tests the published API from outside of ftagent's module, with a client that oapi-codegen generates from the
// OpenAPI document. TestGeneratedAPIClient in test/demo generates the client, starts the demo's cluster, and runs these tests.
//
// The module also pins the OpenAPI tools, so that the product's build does not need them.
package apiclient

import (
	_ "github.com/oapi-codegen/runtime" // The generated client needs it, so go mod tidy must keep it.
)
