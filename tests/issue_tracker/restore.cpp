// Restores the latest backup, like `kvilt restore`, so that clients.py does not depend on the tool.
#include <kvilt/backup.hpp>

int main(int count, char** words) {
    if (count != 3) return 2;
    kvilt::Backups(words[1]).restore(words[2]).value();
}
