package example;

import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.Modifying;
import org.springframework.data.jpa.repository.NativeQuery;

interface AccountRepository extends JpaRepository<Account, Long> {
    @Modifying
    @NativeQuery("INSERT INTO ledger (amount) VALUES (?1)")
    void addToLedger(long amount);
}
