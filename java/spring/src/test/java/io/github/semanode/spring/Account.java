package io.github.semanode.spring;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

@Entity
class Account {
    @Id
    long id;

    long balance;
}
