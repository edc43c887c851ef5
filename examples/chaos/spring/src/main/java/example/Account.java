package example;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

@Entity
class Account {
    @Id
    private long id;

    private long balance;

    long getBalance() {
        return balance;
    }

    void setBalance(long balance) {
        this.balance = balance;
    }
}
