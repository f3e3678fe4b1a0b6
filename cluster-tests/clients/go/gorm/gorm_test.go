// Runs the recipe for GORM 1 of the Go driver's README. That is the GORM that Debian has.
//
// QUIRE_URL names a database that does not exist yet.
package gorm_test

import (
	"database/sql"
	"os"
	"testing"
	"time"

	"github.com/jinzhu/gorm"

	quire "../../../../clients/go"
)

type User struct {
	gorm.Model
	Email    string `gorm:"unique_index"`
	IsActive bool
	Pets     []Pet
}

type Pet struct {
	ID     uint
	Name   string
	UserID uint `gorm:"type:integer REFERENCES users(id)"`
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openShop(t *testing.T, settings string) *gorm.DB {
	t.Helper()
	pool, err := sql.Open("quire", os.Getenv("QUIRE_URL")+"?timeout=1m"+settings)
	check(t, err)
	t.Cleanup(func() { pool.Close() })
	shop, err := gorm.Open("sqlite3", pool)
	check(t, err)
	check(t, shop.AutoMigrate(&User{}, &Pet{}).Error)
	return shop.LogMode(false)
}

func TestModelsComeBackAsTheyWereSaved(t *testing.T) {
	shop := openShop(t, "")
	saved := User{Email: "ann@example.com", IsActive: true, Pets: []Pet{{Name: "Rex"}, {Name: "Tom"}}}
	saved.CreatedAt = time.Date(2024, 2, 29, 23, 4, 5, 0, time.FixedZone("", 3600))
	check(t, shop.Create(&saved).Error)

	var read User
	check(t, shop.Preload("Pets").First(&read, saved.ID).Error)
	if !read.IsActive || !read.CreatedAt.Equal(saved.CreatedAt) || len(read.Pets) != 2 {
		t.Fatalf("saved %+v, read %+v", saved, read)
	}

	check(t, shop.Delete(&read).Error)
	if !shop.First(&User{}, saved.ID).RecordNotFound() {
		t.Fatal("the deleted user is still found")
	}
}

func TestDuplicateIsRecognized(t *testing.T) {
	shop := openShop(t, "")
	check(t, shop.Create(&User{Email: "bob@example.com"}).Error)
	if err := shop.Create(&User{Email: "bob@example.com"}).Error; !quire.IsUniqueViolation(err) {
		t.Fatalf("got %v", err)
	}
}

func TestUnsetKeyNeedsForeignKeysOff(t *testing.T) {
	if err := openShop(t, "").Create(&Pet{Name: "Stray"}).Error; !quire.IsForeignKeyViolation(err) {
		t.Fatalf("got %v", err)
	}
	check(t, openShop(t, "&foreign_keys=false").Create(&Pet{Name: "Stray"}).Error)
}
