package state

import (
	"errors"
	"fmt"
	"net/http"
)

// Code is an error code of Confluent's API. Its first three digits are the HTTP status.
type Code int

// The codes.
const (
	CodeSubjectNotFound       Code = 40401
	CodeVersionNotFound       Code = 40402
	CodeSchemaNotFound        Code = 40403
	CodeSubjectSoftDeleted    Code = 40404
	CodeSubjectNotSoftDeleted Code = 40405
	CodeVersionSoftDeleted    Code = 40406
	CodeVersionNotSoftDeleted Code = 40407
	CodeNoSubjectConfig       Code = 40408
	CodeNoSubjectMode         Code = 40409
	CodeIncompatible          Code = 409
	CodeInvalidSchema         Code = 42201
	CodeInvalidVersion        Code = 42202
	CodeInvalidLevel          Code = 42203
	CodeInvalidMode           Code = 42204
	CodeNotPermitted          Code = 42205
	CodeReferenceExists       Code = 42206
	CodeInvalidSubject        Code = 42208
	CodeTooLarge              Code = 42209
	CodeInvalidRuleSet        Code = 42210
	CodeStore                 Code = 50001
	CodeUnavailable           Code = 50301
)

// Status returns the HTTP status of a code.
func (c Code) Status() int {
	if c >= 1000 {
		return int(c) / 100
	}
	return int(c)
}

// Error is a final rejection, in the form of the API's error body. A retry on another node has the same result.
type Error struct {
	Code    Code   `json:"error_code"`
	Message string `json:"message"`
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// IsRejection reports whether an error is about the request, as opposed to an outage.
func IsRejection(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code.Status() < http.StatusInternalServerError
}

// Errorf returns an *Error.
func Errorf(code Code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

var (
	// ErrNotFound means that no version of any subject has the schema.
	ErrNotFound error = &Error{Code: CodeSchemaNotFound, Message: "Schema not found"}
	// ErrChanged means that a registration must be prepared again, on a newer State.
	ErrChanged = errors.New("the subject changed during the compatibility check")
)

// Some clients match the start of these messages.

func subjectNotFound(subject string) error {
	return Errorf(CodeSubjectNotFound, "Subject '%s' not found.", subject)
}

func versionNotFound(number int32) error {
	return Errorf(CodeVersionNotFound, "Version %d not found.", number)
}

func invalidSchema(format string, args ...any) error {
	return Errorf(CodeInvalidSchema, "Invalid schema: "+format, args...)
}
