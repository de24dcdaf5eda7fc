package agent_test

import (
	"net/http"
	"testing"
	"time"
)

func TestACommandEndsThePublishedTaskThatWouldUndoIt(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		c.request("PUT /guests/web/protection?wait_s=300", "", http.StatusOK, `"state":"done"`)
		task := c.request("PUT /guests/web/protection", `{"replicas": 3}`, http.StatusAccepted, "")
		c.onA("unprotect web --yes", 0, "")
		c.request("GET /tasks/"+task.ID+"?wait_s=300", "", http.StatusOK, `"cause":"replaced"`)
		c.throughout(20*time.Second, func() { c.request("GET /guests/web", "", http.StatusOK, `"protection":"none"`) })
	})
}
