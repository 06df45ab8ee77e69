// Package gorm is a program that uses gorm.io/gorm.
package gorm

import (
	"errors"
	"testing"
	"time"

	. "github.com/quorate/quorate/bindings/go/libraries/databases"
	"gorm.io/driver/postgres"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/callbacks"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type Author struct {
	gorm.Model
	Name  string `gorm:"uniqueIndex"`
	Alive *bool
	Books []Book
}

type Book struct {
	gorm.Model
	Title    string
	Price    float64
	Printed  time.Time
	Copies   int
	AuthorID uint
}

func open(t *testing.T, at Database) *gorm.DB {
	// GORM's dialects open the driver with the given name.
	var dialect gorm.Dialector = sqlite.Dialector{DriverName: "quorate", DSN: at.URL}
	if at.Postgres {
		dialect = postgres.New(postgres.Config{DriverName: "quorate", DSN: at.URL})
	}
	db, err := gorm.Open(dialect, &gorm.Config{TranslateError: true, Logger: logger.Discard})
	Must(t, err)
	t.Cleanup(func() {
		pool, err := db.DB()
		Must(t, err)
		Must(t, pool.Close())
	})
	if !at.Returning {
		// GORM decides by the version of SQLite, which would have RETURNING.
		Must(t, db.Callback().Create().Replace("gorm:create", callbacks.Create(&callbacks.Config{LastInsertIDReversed: true})))
	}
	Must(t, db.AutoMigrate(&Author{}, &Book{}))
	return db
}

func TestGorm(t *testing.T) {
	Each(t, func(t *testing.T, at Database) {
		db := open(t, at)
		printed := time.Date(2024, 7, 1, 12, 30, 0, 0, time.UTC)
		alive := true
		ada := Author{Name: "Ada", Alive: &alive, Books: []Book{{Title: "First", Price: 2.5, Printed: printed}, {Title: "Second"}}}
		Must(t, db.Create(&ada).Error)
		many := make([]Book, 200)
		for i := range many {
			many[i] = Book{Title: "one of many", AuthorID: ada.ID}
		}
		Must(t, db.CreateInBatches(&many, 30).Error)

		Together(t, 20, func() error {
			return db.Transaction(func(tx *gorm.DB) error {
				var found Book
				if err := tx.Clauses(clause.Locking{Strength: "UPDATE"}).First(&found, ada.Books[0].ID).Error; err != nil {
					return err
				}
				return tx.Model(&found).Update("copies", found.Copies+1).Error
			})
		})

		if err := db.Create(&Author{Name: "Ada"}).Error; !errors.Is(err, gorm.ErrDuplicatedKey) {
			t.Errorf("a name that already exists: %v", err)
		}
		if err := db.Create(&Book{AuthorID: 4711}).Error; !errors.Is(err, gorm.ErrForeignKeyViolated) {
			t.Errorf("nobody's book: %v", err)
		}

		// A program that starts again finds its tables and rows.
		db = open(t, at)
		Must(t, db.Create(&Author{Name: "Bea"}).Error)
		var found []Author
		Must(t, db.Preload("Books", func(db *gorm.DB) *gorm.DB { return db.Order("id") }).Order("id").Find(&found).Error)
		Equal(t, len(found), 2)
		Equal(t, len(found[0].Books), 202)
		if found[0].Alive == nil || !*found[0].Alive || found[1].Alive != nil {
			t.Errorf("%v, %v", found[0].Alive, found[1].Alive)
		}
		first := found[0].Books[0]
		if first.Copies != 20 || first.Price != 2.5 || !first.Printed.Equal(printed) {
			t.Errorf("%+v", first)
		}
		if err := db.First(&Author{}, "name = ?", "Cid").Error; !errors.Is(err, gorm.ErrRecordNotFound) {
			t.Error(err)
		}
	})
}

type Box struct {
	ID    uint
	Label string
	Spare int
	Items []Item `gorm:"constraint:OnDelete:CASCADE"`
}

type Item struct{ ID, BoxID uint }

// laterBox is Box in the next version of its program.
type laterBox struct {
	ID    uint
	Label string `gorm:"not null;default:none;check:label <> ''"`
}

func (laterBox) TableName() string { return "boxes" }

func TestARebuildKeepsTheRowsThatReferToItsTable(t *testing.T) {
	at := Dqlite(t)
	at.Need(t, "SELECT dqlite_version()", "a stock server refuses such a rebuild")
	db := open(t, at)
	Must(t, db.AutoMigrate(&Box{}, &Item{}))
	Must(t, db.Create(&Box{Label: "a", Items: make([]Item, 2)}).Error)
	items := func() (count int64) {
		Must(t, db.Model(&Item{}).Count(&count).Error)
		return count
	}
	Must(t, db.AutoMigrate(&laterBox{}))
	Equal(t, db.Migrator().HasConstraint(&laterBox{}, "chk_boxes_label"), true)
	Equal(t, items(), 2)
	Must(t, db.Migrator().DropColumn(&Box{}, "spare"))
	Equal(t, items(), 2)
	Must(t, db.Exec("DELETE FROM boxes").Error)
	Equal(t, items(), 0)
}
