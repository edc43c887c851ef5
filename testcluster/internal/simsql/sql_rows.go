package simsql

import (
	"bytes"
	"database/sql/driver"
	"io"
	"reflect"
)

// rows is a complete result. A statement can block or fail at any row, so it is not done before the last one was read.
type rows struct {
	names  []string
	types  []columnType
	values [][]driver.Value
}

// columnType has what ORMs need to scan into maps and to compare schemas.
type columnType struct {
	name             string
	scanType         reflect.Type
	length           int64
	hasLength        bool
	precision, scale int64
	hasPrecision     bool
}

// readAll reads and closes the result of a query.
func readAll(source driver.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	r := &rows{names: source.Columns()}
	for i := range r.names {
		r.types = append(r.types, describeColumn(source, i))
	}
	for {
		row := make([]driver.Value, len(r.names))
		err := source.Next(row)
		if err == io.EOF {
			return r, source.Close()
		}
		if err != nil {
			_ = source.Close() // would repeat the error
			return nil, err
		}
		for i, value := range row {
			if b, ok := value.([]byte); ok {
				row[i] = bytes.Clone(b) // valid only until the next row
			}
		}
		r.values = append(r.values, row)
	}
}

func describeColumn(source driver.Rows, i int) columnType {
	t := columnType{scanType: reflect.TypeFor[any]()}
	if s, ok := source.(driver.RowsColumnTypeDatabaseTypeName); ok {
		t.name = s.ColumnTypeDatabaseTypeName(i)
	}
	if s, ok := source.(driver.RowsColumnTypeScanType); ok {
		t.scanType = s.ColumnTypeScanType(i)
	}
	if s, ok := source.(driver.RowsColumnTypeLength); ok {
		t.length, t.hasLength = s.ColumnTypeLength(i)
	}
	if s, ok := source.(driver.RowsColumnTypePrecisionScale); ok {
		t.precision, t.scale, t.hasPrecision = s.ColumnTypePrecisionScale(i)
	}
	return t
}

func (r *rows) Next(dest []driver.Value) error {
	if len(r.values) == 0 {
		return io.EOF
	}
	copy(dest, r.values[0])
	r.values = r.values[1:]
	return nil
}

func (r *rows) Close() error                            { return nil }
func (r *rows) Columns() []string                       { return r.names }
func (r *rows) ColumnTypeDatabaseTypeName(i int) string { return r.types[i].name }
func (r *rows) ColumnTypeScanType(i int) reflect.Type   { return r.types[i].scanType }

func (r *rows) ColumnTypeLength(i int) (length int64, ok bool) {
	return r.types[i].length, r.types[i].hasLength
}

func (r *rows) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	return r.types[i].precision, r.types[i].scale, r.types[i].hasPrecision
}
