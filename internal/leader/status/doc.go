// Package status derives the status that operators see from the view and the assessments.
package status
