//go:build lab

package pagetest

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// Print prints the tab on A4 paper, and returns the number of sheets. It saves the PDF if -shots is given.
func Print(ctx context.Context, t *testing.T, name string) (sheets int) {
	t.Helper()
	Do(ctx, t, chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		pdf, err := chromedp.Call(ctx, page.PrintToPDF, page.PrintToPDFParams{PaperWidth: 8.27, PaperHeight: 11.69})
		if err != nil {
			return err
		}
		sheets = bytes.Count(pdf.Data, []byte("/Type /Page\n"))
		if *shots == "" {
			return nil
		}
		return os.WriteFile(filepath.Join(*shots, name+".pdf"), pdf.Data, 0o644)
	}))
	return sheets
}
