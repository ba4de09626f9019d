// Package values keeps the names of an earlier release.
//
// Deprecated: the package is internal to the programs.
package values

import "cloakroom/internal/values"

// Deprecated: these types are internal.
type (
	Converter = values.Converter
	Order     = values.Order
)

// Deprecated: the orders are internal.
const DayFirst, MonthFirst = values.DayFirst, values.MonthFirst

// Deprecated: Date is internal.
func Date(order func(separator string) Order) Converter { return values.Date(order) }

// Deprecated: KnownRegion is internal.
func KnownRegion(region string) bool { return values.KnownRegion(region) }

// Deprecated: OrderOf is internal.
func OrderOf(value []byte, separator string) Order { return values.OrderOf(value, separator) }

// Deprecated: Phone is internal.
func Phone(region string) Converter { return values.Phone(region) }

// Deprecated: Text is internal.
func Text(lines bool) Converter { return values.Text(lines) }
