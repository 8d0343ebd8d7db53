package libraries

import (
	"database/sql"
	"encoding/json"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"fusee.invalid/fusee"
)

func database(t *testing.T) string {
	url := os.Getenv("FUSEE_TEST_POSTGRESQL")
	if url == "" {
		t.Fatal("FUSEE_TEST_POSTGRESQL must be the URL of a PostgreSQL database")
	}
	return url
}

func jsonOf(value any) string { return string(must(json.Marshal(value))) }

func TestRowsOfPgx(t *testing.T) {
	const query = `SELECT gen_random_uuid() id, 9007199254740993 count, 19.90 total, 'NaN'::numeric ratio, NULL::text note,
		now() created, localtimestamp naive, 'infinity'::date due, interval '1 month' term, int4range(1, 5) seats,
		ARRAY['a'] tags, NULL::text[] labels, '{"a":[1,null]}'::jsonb extra, '\x00ff'::bytea data, '10.0.0.0/8'::cidr net`
	type row struct {
		ID           pgtype.UUID
		Count        int64
		Total, Ratio pgtype.Numeric
		Note         pgtype.Text
		Created      time.Time
		Naive        pgtype.Timestamp
		Due          pgtype.Date
		Term         pgtype.Interval
		Seats        pgtype.Range[pgtype.Int4]
		Tags, Labels []string
		Extra        map[string]any
		Data         []byte
		Net          netip.Prefix
	}
	conn := must(pgx.Connect(t.Context(), database(t)))
	defer conn.Close(t.Context())

	rows := must(pgx.CollectRows(must(conn.Query(t.Context(), query)), pgx.RowToStructByName[row]))
	equal(t, jsonOf(passed(t, fusee.StandardCodec(), rows)), jsonOf(rows))

	got := passed(t, nil, must(pgx.CollectOneRow(must(conn.Query(t.Context(), query)), pgx.RowToMap)))
	equal(t, jsonOf([]any{got["count"], got["total"], got["ratio"], got["tags"], got["net"]}), `[9007199254740993,19.9,"NaN",["a"],"10.0.0.0/8"]`)
}

type Customer struct {
	gorm.Model
	ID       int64 // It shadows that of the model.
	Name     sql.NullString
	Invoices []Invoice
}

type Invoice struct {
	gorm.Model
	CustomerID int64
	Customer   *Customer
	PaidAt     *time.Time
	Extra      map[string]any `gorm:"serializer:json"`
}

func TestRowsOfGORM(t *testing.T) {
	db := must(gorm.Open(postgres.Open(database(t)))).Begin()
	defer db.Rollback()
	must(0, db.AutoMigrate(&Customer{}, &Invoice{}))
	must(0, db.Create(&Customer{Invoices: []Invoice{{Extra: map[string]any{"cents": 990}}, {}}}).Error)
	var rows struct {
		Customer Customer
		Invoices []map[string]any
	}
	must(0, db.Preload("Invoices").First(&rows.Customer).Error)
	must(0, db.Table("invoices").Find(&rows.Invoices).Error)

	got := passed(t, fusee.StandardCodec(), rows)

	equal(t, len(got.Customer.Invoices), 2)
	equal(t, jsonOf(got), jsonOf(rows))
}
