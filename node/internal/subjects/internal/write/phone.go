package write

import (
	"context"

	"cloakroom/internal/fieldtype"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/phone"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// convertPhones converts phone numbers as people type them to E.164, in the fields that have a region. It leaves the
// numbers that it cannot convert for [write.validate] to refuse.
func (w *write) convertPhones(ctx context.Context) error {
	type typedNumber struct {
		*api.FieldValue
		region string
	}
	var typed []typedNumber
	for i := range w.items {
		for j, v := range w.drafts[i].values {
			if value := &w.items[i].Fields[j]; v.field != nil && v.field.Region != "" && value.Kind == api.String {
				typed = append(typed, typedNumber{value, v.field.Region})
			}
		}
	}
	if len(typed) == 0 {
		return nil
	}
	// The E.164 form can be longer, and the request body must not change, so the results need a buffer of their own.
	buffer, err := w.Searcher.Memory.Pool().More(ctx, phone.Space+len(typed)*phone.MaxBytes)
	if err != nil {
		return err
	}
	w.numbers = append(w.numbers, buffer)
	securemem.Do(func() {
		space := buffer.Bytes()[:phone.Space]
		numbers := buffer.Bytes()[phone.Space:]
		for k, t := range typed {
			if record.Check(fieldtype.Phone, t.Value, 0) == nil {
				continue
			}
			if number := phone.Parse(space, t.Value, t.region); number != nil {
				t.Value = append(numbers[k*phone.MaxBytes:][:0], number...)
			}
		}
	})
	return nil
}
